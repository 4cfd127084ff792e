"""Recording a store into an archive. recording.py starts the actors in jobs/."""
