#!/usr/bin/env bash
# Stands in for `gh release`, and refuses what it refuses. The release is the folder $RELEASE.
# With IMMUTABLE set, a published release takes no further files.
set -eu
refuse() { echo "$1" >&2; exit 1; }

verb=$2
shift 3
[ "$verb" != "${FAILING:-}" ] || refuse "HTTP 502"
if [ "$verb" = create ]; then
  [ ! -d "$RELEASE" ] || refuse "a release with the same tag name already exists"
  mkdir -p "$RELEASE/assets"
fi
[ -d "$RELEASE" ] || refuse "release not found"
immutable=false
if [ -n "${IMMUTABLE:-}" ] && [ ! -e "$RELEASE/draft" ]; then immutable=true; fi
[ "$verb $immutable" != "upload true" ] || refuse "HTTP 422: Cannot upload assets to an immutable release"

clobber=
while [ $# -gt 0 ]; do
  case "$verb $1" in
  "view --json")
    case "$*" in
    "--json body --jq .body") exec cat "$RELEASE/body" ;;
    "--json isImmutable --jq .isImmutable") exec echo $immutable ;;
    "--json assets --jq .assets[].name") exec ls "$RELEASE/assets" ;;
    *) refuse "unknown query: $*" ;;
    esac ;;
  "create --notes-file" | "edit --notes-file") shift; cp "$1" "$RELEASE/body" ;;
  "create --title" | "edit --title") shift; printf %s "$1" >"$RELEASE/title" ;;
  "create --latest" | "create --prerelease") printf %s "${1#--}" >"$RELEASE/mark" ;;
  "create --verify-tag") ;;
  "edit --draft=false") rm -f "$RELEASE/draft" ;;
  "upload --clobber") clobber=yes ;;
  "create "[!-]* | "upload "[!-]*)
    [ -n "$clobber" ] || [ ! -e "$RELEASE/assets/${1##*/}" ] || refuse "asset already exists"
    cp "$1" "$RELEASE/assets/" ;;
  *) refuse "unknown argument: $1" ;;
  esac
  shift
done
