"""The blocking client, made by tools/genclient.py of client/aio/."""
