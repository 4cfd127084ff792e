"""The client for asyncio.  tools/genclient.py makes the blocking one, client/blocking/, of these modules."""
