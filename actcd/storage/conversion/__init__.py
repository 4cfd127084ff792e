"""Converts the stores of earlier releases when they are opened. No other module knows their layouts."""
