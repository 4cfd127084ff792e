"""Who fills the store and who loads it, and the limits for them."""
