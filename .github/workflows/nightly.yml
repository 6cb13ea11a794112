# The tests that CI leaves to a release run every night, so that a fault does not wait for the next tag.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-release:
    uses: ./.github/workflows/debian.yml
    with:
      command: make test-release
      minutes: 240

  test-systemd:
    uses: ./.github/workflows/debian.yml
    with:
      command: make test-systemd
      minutes: 180
