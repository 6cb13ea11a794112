#!/bin/sh
# Puts the brokers that the benches compare with in place: Debian's mosquitto, and npm's aedes below
# .bench/. What is already there is left alone; what cannot be installed is an error.
set -eu
cd "$(dirname "$0")/../.."

AEDES=1.2.0

command -v mosquitto >/dev/null || tests/support/debian_packages.sh mosquitto

found=$(node -p "require('./.bench/node_modules/aedes/package.json').version" 2>/dev/null || true)
if [ "$found" != "$AEDES" ]; then
  mkdir -p .bench
  npm install --prefix .bench --no-save --no-audit --no-fund --ignore-scripts "aedes@$AEDES"
fi
