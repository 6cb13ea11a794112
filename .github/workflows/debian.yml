# The one set-up of the full tests and of a release. Both install Debian's clients and servers and mount
# file systems, so they run as root in Debian.
name: debian

on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true
      minutes:
        type: number
        required: true
      keep:
        description: The files to keep for later jobs.
        type: string
        default: ""
      artifact:
        description: The name under which they are kept.
        type: string
        default: ""

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # Some tests run a released commit.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ${{ inputs.command }}
      - if: inputs.keep != ''
        uses: actions/upload-artifact@v7
        with:
          name: ${{ inputs.artifact }}
          path: ${{ inputs.keep }}
          if-no-files-found: error
          # A job that failed during its upload may have left one.
          overwrite: true
