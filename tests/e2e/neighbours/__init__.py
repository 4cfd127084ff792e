"""Light clients beside a heavy one that keeps to the protocol, and crosses one limit after the other."""
