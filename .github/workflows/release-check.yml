# Runs "make release-check" every night, and before release.yml publishes.
name: release-check
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # earlier releases come from the history
      - uses: actions/setup-python@v7
        with:
          # The last one is the default.
          python-version: |
            3.15
            3.14
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
      - name: Install the system's programs
        run: |
          sudo rm -rf /usr/local/lib/android /usr/share/dotnet  # the check needs their space
          printf '#!/bin/sh\nexit 101\n' | sudo install /dev/stdin /usr/sbin/policy-rc.d  # start no services
          sudo apt-get update
          sudo apt-get install --yes age btrfs-progs debian-archive-keyring debootstrap etcd-client etcd-discovery etcd-server haproxy libleveldb-dev nghttp2-client nghttp2-proxy nginx prometheus rsync strace
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0  # Ubuntu forbids user namespaces by default
          chmod o+x "$HOME"  # PostgreSQL runs as another user
      - run: make .venv/dev.stamp reference/kubernetes/kube-apiserver
      - name: Run the check as root, which may mount small disks
        run: sudo env "PATH=$PATH" make release-check
      - if: always()
        run: make --silent release-table >> "$GITHUB_STEP_SUMMARY"
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: logs-linux
          path: |
            build/release-check
            build/fuzz/crash-*

  macos:
    runs-on: macos-15
    timeout-minutes: 150
    env:
      PARTS: check smoke e2e upgrade
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-python@v7
        with:
          python-version: "3.14"
      - run: make release-check
      - if: always()
        run: make --silent release-table >> "$GITHUB_STEP_SUMMARY"
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: logs-macos
          path: build/release-check
