"""The blocking client. `make generate` writes its modules from those of client/aio/."""
