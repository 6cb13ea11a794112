#!/bin/sh
# Puts in place what the tests of the operations listener drive: Debian's chromium with npm's
# playwright-core and axe-core, and promtool out of Debian's prometheus, without the server that comes with
# it. What is there is left alone; what cannot be installed is an error, never a reason to test less.
set -eu
cd "$(dirname "$0")/../../.."

PLAYWRIGHT=1.66.1
AXE=4.14.2
HERE=.interop/operations

mkdir -p "$HERE"
command -v chromium >/dev/null || tests/support/debian_packages.sh chromium

if ! command -v promtool >/dev/null && [ ! -x "$HERE/prometheus/usr/bin/promtool" ]; then
  apt-get update -qq || true
  (cd "$HERE" && apt-get download -qq prometheus && dpkg -x prometheus_*.deb prometheus)
  rm -f "$HERE"/prometheus_*.deb "$HERE/prometheus/usr/bin/prometheus"
fi

installed() {
  node -p "require('./$HERE/node_modules/$1/package.json').version" 2>/dev/null || true
}
if [ "$(installed playwright-core) $(installed axe-core)" != "$PLAYWRIGHT $AXE" ]; then
  npm install --prefix "$HERE" --no-save --no-audit --no-fund --ignore-scripts \
    "playwright-core@$PLAYWRIGHT" "axe-core@$AXE"
fi
