#!/bin/sh
# Puts in place the programs that the example configurations name: Zigbee2MQTT with the newest Node that
# it accepts, and HAProxy.
set -eu
cd "$(dirname "$0")/../../.."

ZIGBEE2MQTT=2.14.4
NODE=26.2
HERE=$PWD/.interop/zigbee2mqtt

tests/support/debian_packages.sh haproxy
grep -qs "\"version\": \"$ZIGBEE2MQTT\"" "$HERE/node_modules/zigbee2mqtt/package.json" ||
  npm install --prefix "$HERE" --no-save --no-audit --no-fund --ignore-scripts --loglevel error \
    "zigbee2mqtt@$ZIGBEE2MQTT"
ls "$HERE/node/conda-meta/nodejs-$NODE."* >/dev/null 2>&1 ||
  micromamba create -qy -p "$HERE/node" -c conda-forge "nodejs=$NODE"
