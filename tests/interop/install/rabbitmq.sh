#!/bin/sh
# Installs conda-forge's RabbitMQ below .interop/rabbitmq. The tests and the benches compare with it.
set -eu
cd "$(dirname "$0")/../../.."

HERE="$PWD/.interop/rabbitmq"
RABBITMQ=4.2.5

ls "$HERE/conda-meta/rabbitmq-server-$RABBITMQ-"* >/dev/null 2>&1 ||
  micromamba create -qy -p "$HERE" -c conda-forge "rabbitmq-server=$RABBITMQ"
