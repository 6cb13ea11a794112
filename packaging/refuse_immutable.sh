#!/usr/bin/env bash
# Fails if the tag $1 has a published release that GitHub has made immutable, since that takes no files.
set -euo pipefail

if ! answer=$(gh release view "$1" --json isImmutable --jq .isImmutable 2>&1); then
  [[ $answer == *"release not found"* ]] && exit
  echo "$answer" >&2
  exit 1
fi
if grep -qx true <<<"$answer"; then
  echo "The release $1 is published and immutable, so no files can be attached or replaced." \
    "Set a new version and push its tag with git. To write your own notes first, save them as a draft." >&2
  exit 1
fi
