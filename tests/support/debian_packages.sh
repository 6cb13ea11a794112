#!/bin/sh
# debian_packages.sh PACKAGE...: installs those that are missing, without starting their daemons. What
# cannot be installed is an error, never a reason to test less.
set -eu

missing=""
for package in "$@"; do
  dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' ||
    missing="$missing $package"
done
[ -n "$missing" ] || exit 0

if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null; then
  echo "missing:$missing; install with: apt-get install$missing" >&2
  exit 1
fi
apt-get update -qq || true
# shellcheck disable=SC2086 # one word a package
RUNLEVEL=1 DEBIAN_FRONTEND=noninteractive \
  apt-get install -qq -y --no-install-recommends -o DPkg::Lock::Timeout=300 $missing >/dev/null
