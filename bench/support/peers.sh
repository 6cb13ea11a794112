#!/bin/sh
# Puts the brokers that the benches compare with in place: Debian's mosquitto, conda-forge's RabbitMQ, and below
# .bench/ conda-forge's newer mosquitto. The C compiler is for the load generator, and strace counts flushes.
# What is already there is left alone; what cannot be installed is an error.
set -eu
cd "$(dirname "$0")/../.."

MOSQUITTO=2.0.20

tests/support/debian_packages.sh mosquitto gcc libc6-dev strace
tests/interop/install/rabbitmq.sh

ls ".bench/mosquitto/conda-meta/mosquitto-$MOSQUITTO-"* >/dev/null 2>&1 ||
  micromamba create -qy -p "$PWD/.bench/mosquitto" -c conda-forge "mosquitto=$MOSQUITTO"
