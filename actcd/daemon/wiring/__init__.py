"""Creates the actors of a member, and connects them."""
