"""SeatActor, which follows the list `members`, and LobbyActor, which has its sockets while no member runs."""
