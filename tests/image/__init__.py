"""Builds the image without a container engine, and runs Compose files with it or with Docker."""
