#!/bin/sh
# Puts in place the libraries that the devices of a plant are made with: Eclipse Tahu's Sparkplug
# client and Siemens' VDA 5050 library.
set -eu
cd "$(dirname "$0")/../../.."

SPARKPLUG=3.2.4
VDA_5050=1.7.2
HERE=.interop/plant

mkdir -p "$HERE"
grep -qs "\"version\": \"$SPARKPLUG\"" "$HERE/node_modules/sparkplug-client/package.json" &&
  grep -qs "\"version\": \"$VDA_5050\"" "$HERE/node_modules/vda-5050-lib/package.json" ||
  npm install --prefix "$HERE" --no-save --no-audit --no-fund --ignore-scripts --loglevel error \
    "sparkplug-client@$SPARKPLUG" "vda-5050-lib@$VDA_5050"
