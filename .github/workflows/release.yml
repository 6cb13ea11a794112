# A tag makes a release: every target is built and tested in both kinds, and the files are attached. It is
# refused before anything is built when the tag, the version constant, deno.json and the changelog disagree.
# If one kind fails, the other is attached and the release's notes say so. That kind's job stays failed,
# and with it the run.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  # A release that was published in the browser may be immutable, and hours of tests would be in vain.
  attachable:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: packaging/refuse_immutable.sh "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

  # No kind of executable would mend what this finds, so it ends the run.
  check:
    needs: attachable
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
      artifact: compiled
      minutes: 300
      keep: |
        dist/saguin-*.tar.gz
        dist/saguin_*.deb
        dist/checksums.txt
        dist/notes.md

  portable:
    needs: check
    uses: ./.github/workflows/debian.yml
    with:
      command: make tagged-release TAG="$GITHUB_REF_NAME" KIND=portable
      artifact: portable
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
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - if: needs.compiled.result == 'success'
        uses: actions/download-artifact@v8
        with:
          name: compiled
          path: compiled
      - if: needs.portable.result == 'success'
        uses: actions/download-artifact@v8
        with:
          name: portable
          path: portable
      - run: packaging/downloads.sh
      # The release may have been published while the tests ran.
      - run: packaging/refuse_immutable.sh "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
      - name: Attach
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          tag=$GITHUB_REF_NAME
          files=(dist/saguin-*.tar.gz dist/saguin_*.deb dist/checksums.txt)
          # A second run replaces the notes between these marks, and keeps what a person wrote.
          begin='<!-- begin of generated notes -->'
          end='<!-- end of generated notes -->'
          notes=$(printf '%s\n\n' "$begin" "$(cat dist/notes.md)" "$end")
          if ! body=$(gh release view "$tag" --json body --jq .body); then
            case "$tag" in
            *-*) kind=--prerelease ;;
            *) kind=--latest ;;
            esac
            echo "$notes" >body.md
            # This fills a draft and publishes it last, as an immutable release requires.
            gh release create "$tag" "$kind" --verify-tag --title "$tag" --notes-file body.md "${files[@]}"
            exit
          fi
          # The release was created in the browser, or by an earlier run.
          attached=$(gh release view "$tag" --json assets --jq '.assets[].name')
          if [[ $attached == *-portable.tar.gz* && ${files[*]} != *-portable.tar.gz* ]]; then
            echo "The release has portable files that this run's checksums lack. Run the job portable again." >&2
            exit 1
          fi
          if [[ $body == *"$begin"*"$end"* ]]; then
            printf '%s\n' "${body%%"$begin"*}$notes${body##*"$end"}" >body.md
          else
            printf '%s\n\n%s\n' "$body" "$notes" >body.md
          fi
          gh release upload "$tag" --clobber "${files[@]}"
          # An interrupted `gh release create` leaves a draft.
          gh release edit "$tag" --draft=false --notes-file body.md
