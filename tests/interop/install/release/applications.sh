#!/bin/sh
# Puts in place the clients of tests/interop/applications/ that CI does not run, and their compilers.
set -eu
cd "$(dirname "$0")/../../../.."

PAHO_JS=1.1.0
HERE=.interop/applications

tests/support/debian_packages.sh libmosquitto-dev g++ libpaho-mqttpp-dev \
  default-jdk-headless libmqtt-client-java golang-go golang-github-eclipse-paho.mqtt.golang-dev
mkdir -p "$HERE"
grep -qs "\"version\": \"$PAHO_JS\"" "$HERE/node_modules/paho-mqtt/package.json" ||
  npm install --prefix "$HERE" --no-save --no-audit --no-fund --ignore-scripts "paho-mqtt@$PAHO_JS"
