"""Fakes, models and plugins that several folders of tests share."""
