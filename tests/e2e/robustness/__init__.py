"""Members under invalid input and excessive load."""
