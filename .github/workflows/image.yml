# Builds the image on amd64 and arm64, and runs the services of tests/image in it with Docker. release.yml publishes
# these same images.
name: image
on:
  workflow_call:
  workflow_dispatch:
  pull_request:
    paths: [Containerfile, .dockerignore, constraints.txt, "actcd/cli/**", "config/**", "tests/image/**"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    env:
      IMAGE: actcd:${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/setup-go@v7  # for the etcd whose volume is converted
        with:
          go-version: stable
      - run: docker build --file Containerfile --tag "$IMAGE" --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
      - run: make test-image DOCKER_IMAGE="$IMAGE"
      - run: docker save --output ${{ matrix.architecture }}.tar "$IMAGE"
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.architecture }}
          path: ${{ matrix.architecture }}.tar
          retention-days: 7
