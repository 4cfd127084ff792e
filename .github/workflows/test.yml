# Runs the test suite, and the tests that need more: a browser, Go, Node.js, or programs that use etcd.
name: test
on: [push, pull_request]

permissions:
  contents: read

jobs:
  suite:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: make test
      - run: make docs
      - run: make test-extended
  python-of-the-image:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"  # as in the Containerfile
      - run: make .venv/dev.stamp && .venv/bin/python -m tools.compiled build  # make test would go on without it
      - run: make test
  threads:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: make test-threads
  lives:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0  # some lives begin with an earlier release
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: make test-lives
  console:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: make test-console  # uses the installed Chrome
  interop:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-go@v6
        with:
          go-version: stable
      - run: make interop
      - run: sudo apt-get update && sudo apt-get install --yes haproxy nginx
      - run: make test-client
  programs:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-go@v6
        with:
          go-version: stable
      - uses: mamba-org/setup-micromamba@v2
      - run: make test-programs
      - run: make test-archive
  deploy:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update && sudo apt-get install --yes prometheus  # for promtool
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0  # Ubuntu forbids user namespaces by default
      - run: make test-deploy
  examples:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-go@v6
        with:
          go-version: stable
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - run: make examples
