"""The raft algorithm, without I/O."""
