"""`actcd cluster`: commands for a cluster that follows the list `members`."""
