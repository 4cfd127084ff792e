"""The log: the format of lines, files, and the systemd journal."""
