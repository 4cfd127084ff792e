"""Every input of the commands, the configuration and the built-in extensions, by its kind."""
