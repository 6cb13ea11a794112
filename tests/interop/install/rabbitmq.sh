#!/bin/sh
# Installs conda-forge's RabbitMQ below .interop/rabbitmq. The tests and the benches compare with it.
set -eu
cd "$(dirname "$0")/../../.."

# The tests of release 6d4f713, which `make compat` runs, compare with Debian's RabbitMQ.
tests/support/debian_packages.sh rabbitmq-server

HERE="$PWD/.interop/rabbitmq"
RABBITMQ=4.2.5

ls "$HERE/conda-meta/rabbitmq-server-$RABBITMQ-"* >/dev/null 2>&1 ||
  micromamba create -qy -p "$HERE" -c conda-forge "rabbitmq-server=$RABBITMQ"
