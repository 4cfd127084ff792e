"""UsageActor and its parts."""
