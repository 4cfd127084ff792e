"""actcd inside other programs and their test suites."""
