# Of the older releases, a tag tries only the examples and stored files. Their tests run every week.
name: weekly

on:
  schedule:
    - cron: "43 6 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-weekly:
    strategy:
      fail-fast: false
      matrix:
        kind: [compiled, portable]
    uses: ./.github/workflows/debian.yml
    with:
      command: make test-weekly KIND=${{ matrix.kind }}
      minutes: 300
