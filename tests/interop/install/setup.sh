#!/bin/sh
# Puts in place what the tests of saguin-setup use.
set -eu
cd "$(dirname "$0")/../../.."

tests/support/debian_packages.sh shellcheck iproute2 openssl adduser curl python3 busybox mosquitto mosquitto-clients
