# Builds wheels for every supported Python and platform and a source package, tests each in a separate environment, and
# publishes them and actcd-client on PyPI with each release that passes the release check.
name: release
on:
  release:
    types: [published]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    uses: ./.github/workflows/release-check.yml

  wheels:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15-intel, macos-15]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - run: pip install cibuildwheel==4.3.5
      - run: cibuildwheel --output-dir wheels  # its settings are in pyproject.toml
      - uses: actions/upload-artifact@v5
        with:
          name: dist-${{ matrix.runner }}
          path: wheels/*.whl

  source:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - run: pip install build==1.3.0
      - run: python -m build --sdist
      - run: ACTCD_PURE=1 pip install dist/*.tar.gz && actcd --version
      - name: Build actcd-client from the source package
        run: |
          tar -xf dist/*.tar.gz -C "$RUNNER_TEMP"
          python -m build --outdir dist "$RUNNER_TEMP"/actcd-*/packaging/client
      - uses: actions/upload-artifact@v5
        with:
          name: dist-source
          path: dist

  publish:
    needs: [check, wheels, source]
    if: github.event_name == 'release'
    runs-on: ubuntu-24.04
    permissions:
      id-token: write  # PyPI knows this workflow as a trusted publisher of both projects
    steps:
      - uses: actions/download-artifact@v6
        with:
          path: dist
          pattern: dist-*
          merge-multiple: true
      - uses: pypa/gh-action-pypi-publish@release/v1
