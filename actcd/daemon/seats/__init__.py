"""The process of a seat of the list `members`: it starts and stops its member as SeatActor decides."""
