"""Pure decisions: values in, values out. No threads, clocks, files, sockets or loggers."""
