# A tag makes a release: every target compiled, everything tested, the files attached. Refused before
# anything is built when the tag, the version constant, deno.json and the changelog disagree.
# If the compiled files fail, portable ones are built, tested and attached, and the release's notes say
# so. The job `compiled` stays failed, and with it the run.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  # No kind of executable would mend what this finds, so it ends the run.
  check:
    uses: ./.github/workflows/debian.yml
    with:
      command: make release-check check TAG="$GITHUB_REF_NAME"
      minutes: 20

  # The executables are made once, tested, and are what is attached.
  compiled:
    needs: check
    uses: ./.github/workflows/debian.yml
    with:
      command: make tagged-release TAG="$GITHUB_REF_NAME" KIND=compiled
      minutes: 300
      keep: |
        dist/saguin-*.tar.gz
        dist/saguin_*.deb
        dist/checksums.txt
        dist/notes.md

  # A job of its own has a clean machine and its own time, also after the compiled files ran out of theirs.
  portable:
    needs: [check, compiled]
    if: ${{ !cancelled() && needs.check.result == 'success' && needs.compiled.result != 'success' }}
    uses: ./.github/workflows/debian.yml
    with:
      command: make tagged-release TAG="$GITHUB_REF_NAME" KIND=portable
      minutes: 300
      keep: |
        dist/saguin-*.tar.gz
        dist/saguin_*.deb
        dist/checksums.txt
        dist/notes.md

  attach:
    needs: [compiled, portable]
    if: ${{ !cancelled() && (needs.compiled.result == 'success' || needs.portable.result == 'success') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: downloads
          path: dist
      - name: Attach
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          case "$GITHUB_REF_NAME" in
          *-*) kind=--prerelease ;;
          *) kind=--latest ;;
          esac
          gh release create "$GITHUB_REF_NAME" "$kind" --verify-tag --title "$GITHUB_REF_NAME" \
            --notes-file dist/notes.md \
            dist/saguin-*.tar.gz dist/saguin_*.deb dist/checksums.txt
