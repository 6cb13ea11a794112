#!/bin/sh
# Puts paho 2 below .interop/paho. The manual's programs must run on it and on Debian's older paho.
set -eu
cd "$(dirname "$0")/../../.."

PAHO=2.1.0
HERE="$PWD/.interop/paho"

ls "$HERE/conda-meta/paho-mqtt-$PAHO-"* >/dev/null 2>&1 ||
  micromamba create -qy -p "$HERE" -c conda-forge python=3.12 "paho-mqtt=$PAHO"
