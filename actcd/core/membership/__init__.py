"""Members of the cluster, and the rules for changing them."""
