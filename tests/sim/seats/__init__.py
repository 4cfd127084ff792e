"""A simulation of clusters that follow the list `members`, with lost, damaged and old disks, and edited lists."""
