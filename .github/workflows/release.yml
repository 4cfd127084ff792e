# Builds wheels for every supported Python and platform and a source package, tests each in a separate environment, and
# publishes them and actcd-client on PyPI with each release that passes the release check.
# The tested image goes to the container registry of this repository.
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

  image:
    uses: ./.github/workflows/image.yml

  wheels:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15-intel, macos-15]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: pip install cibuildwheel==4.4.0
      - run: cibuildwheel --output-dir wheels  # its settings are in pyproject.toml
      - uses: actions/upload-artifact@v7
        with:
          name: dist-${{ matrix.runner }}
          path: wheels/*.whl

  source:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: pip install build==1.6.1
      - run: python -m build --sdist
      - name: Check that the tag, which names the image, is the version of the packages
        if: github.event_name == 'release'
        run: ls "dist/actcd-${GITHUB_REF_NAME#v}.tar.gz"
      - run: ACTCD_PURE=1 pip install dist/*.tar.gz && actcd --version
      - name: Build actcd-client from the source package
        run: |
          tar -xf dist/*.tar.gz -C "$RUNNER_TEMP"
          python -m build --outdir dist "$RUNNER_TEMP"/actcd-*/packaging/client
      - uses: actions/upload-artifact@v7
        with:
          name: dist-source
          path: dist

  publish:
    needs: [check, image, wheels, source]
    if: github.event_name == 'release'
    runs-on: ubuntu-24.04
    permissions:
      id-token: write  # PyPI knows this workflow as a trusted publisher of both projects
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: dist
          pattern: dist-*
          merge-multiple: true
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          skip-existing: true  # so that the job can be repeated after a partial upload

  publish-image:
    needs: [check, image, wheels, source]
    if: github.event_name == 'release'
    runs-on: ubuntu-24.04
    permissions:
      packages: write
    env:
      TOKEN: ${{ github.token }}
      IS_PRERELEASE: ${{ github.event.release.prerelease }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: image-*
          merge-multiple: true
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
      - name: Push both architectures under one name
        run: |
          name="ghcr.io/${GITHUB_REPOSITORY,,}"
          image="$name:${GITHUB_REF_NAME#v}"
          for architecture in amd64 arm64; do
            docker load --input "$architecture.tar"
            docker tag "actcd:$architecture" "$image-$architecture"
            docker push "$image-$architecture"
          done
          tags=(--tag "$image")
          [ "$IS_PRERELEASE" = true ] || tags+=(--tag "$name:latest")
          docker buildx imagetools create "${tags[@]}" "$image-amd64" "$image-arm64"
