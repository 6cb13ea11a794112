#!/bin/sh
# Puts in place the library that sets the clock of one process.
set -eu
cd "$(dirname "$0")/../../.."

tests/support/debian_packages.sh faketime
