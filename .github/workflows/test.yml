# Every push and pull request is checked and tested.
name: test

on:
  push:
    branches: ["**"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # The quick answer, as an ordinary user with only Node, npm and make.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: make check
      - run: make test

  # A release is made with `deno compile`, which downloads its base binary.
  compiled:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: make build KIND=compiled TARGETS=linux-x86_64
      - run: make smoke
      # This fails if the file would not run on a Raspberry Pi 5.
      - run: sudo packaging/tools.sh linux-arm64 && make build KIND=compiled TARGETS=linux-arm64

  ci:
    uses: ./.github/workflows/debian.yml
    with:
      command: .ci/run
      minutes: 90
