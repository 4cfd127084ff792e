"""The simulation of service during faults: what clients see while a healthy majority exists."""
