#!/bin/sh
# Puts in place the programs that the example configurations name: Zigbee2MQTT with a Node as new as it
# asks for, and HAProxy.
set -eu
cd "$(dirname "$0")/../../.."

ZIGBEE2MQTT=2.14.1
HERE=$PWD/.interop/zigbee2mqtt

tests/support/debian_packages.sh haproxy
grep -qs "\"version\": \"$ZIGBEE2MQTT\"" "$HERE/node_modules/zigbee2mqtt/package.json" ||
  npm install --prefix "$HERE" --no-save --no-audit --no-fund --ignore-scripts --loglevel error \
    "zigbee2mqtt@$ZIGBEE2MQTT"
[ -x "$HERE/node/bin/node" ] || micromamba create -qy -p "$HERE/node" -c conda-forge nodejs=24
