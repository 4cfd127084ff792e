"""What clients see when a member of three falls ill, with real processes, disks and links: `make bench-faults`."""
