"""``python -m actcd.daemon``, and the entry point ``actcd`` of environments installed before the move to cli/."""

from actcd.cli.__main__ import main

if __name__ == "__main__":
    main()
