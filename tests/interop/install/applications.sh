#!/bin/sh
# Puts Paho C in place for tests/interop/applications/. Node-RED comes from recipes.sh.
set -eu
cd "$(dirname "$0")/../../.."

tests/support/debian_packages.sh gcc libc6-dev libpaho-mqtt-dev
