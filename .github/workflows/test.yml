# Runs the tests of each change, as an ordinary user. release-check.yml runs all others every night.
name: test
on: [push, pull_request]

permissions:
  contents: read

jobs:
  suite:
    strategy:
      fail-fast: false
      matrix:
        python: ["3.14", "3.15"]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: sudo apt-get update
      - if: matrix.python == '3.15'  # it builds plyvel from source
        run: sudo apt-get install --yes libleveldb-dev
      - run: make .venv/dev.stamp PYTHON=python${{ matrix.python }}
      - run: make test
      - run: sudo apt-get install --yes strace  # for the tests of power losses
      - run: make test-all MUST_COMPILE=1
      - run: make docs
