# A tag makes a release: every target compiled, everything tested, the files attached. Refused before
# anything is built when the tag, the version constant, deno.json and the changelog disagree.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  # The executables are made once, tested, and are what is attached.
  build:
    uses: ./.github/workflows/debian.yml
    with:
      command: |
        make release-check TAG="$GITHUB_REF_NAME"
        make check
        make KIND=compiled TARGETS=linux-x86_64,linux-arm64,macos-x86_64,macos-arm64 release
        cp .packaging/notes.md dist/
      minutes: 240
      keep: |
        dist/saguin-*.tar.gz
        dist/saguin_*.deb
        dist/checksums.txt
        dist/notes.md

  attach:
    needs: build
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
