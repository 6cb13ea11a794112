#!/bin/sh
# Puts in place the programs that the manual's recipes are run with: nginx, HAProxy and Node-RED.
set -eu
cd "$(dirname "$0")/../../.."

NODE_RED=5.0.12
HERE=.interop/recipes

tests/support/debian_packages.sh nginx haproxy
mkdir -p "$HERE"
grep -qs "\"version\": \"$NODE_RED\"" "$HERE/node_modules/node-red/package.json" ||
  npm install --prefix "$HERE" --no-save --no-audit --no-fund --ignore-scripts --loglevel error \
    "node-red@$NODE_RED"
