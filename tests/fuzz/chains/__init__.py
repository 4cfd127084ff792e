"""Certificate chains by seed, and the comparison of actcd's verdicts with Go's: `make fuzz-chains`."""
