#!/bin/sh
# Puts the frameworks that were written for RabbitMQ in place: Debian's packages, and below
# .interop/amqp those of npm and Celery of conda-forge, since Debian's knows no quorum queues.
set -eu
cd "$(dirname "$0")/../../.."

HERE="$PWD/.interop/amqp"
# 5.6.3 loses rpc:// results by itself (rfcs/manual/amqp.md).
CELERY=5.5.3
PACKAGES="@nestjs/common@12.9.0 @nestjs/core@12.9.0 @nestjs/microservices@12.9.0 rxjs@7.8.2
  reflect-metadata@0.2.2 amqplib@2.4.6 amqp-connection-manager@5.0.1 rascal@21.0.1"

tests/support/debian_packages.sh python3-pika python3-aio-pika python3-aioamqp \
  php-cli php-amqplib

mkdir -p "$HERE"
for package in $PACKAGES; do
  # shellcheck disable=SC2086 # one word a package
  grep -qs "\"version\": \"${package##*@}\"" "$HERE/node_modules/${package%@*}/package.json" ||
    npm install --prefix "$HERE" --no-save --no-audit --no-fund --ignore-scripts --loglevel error \
      $PACKAGES
done
ls "$HERE/python/conda-meta/celery-$CELERY-"* >/dev/null 2>&1 ||
  micromamba create -y -p "$HERE/python" -c conda-forge python=3.12 "celery=$CELERY"
