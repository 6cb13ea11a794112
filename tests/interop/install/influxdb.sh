#!/bin/sh
# Installs Debian's InfluxDB and its client, from which the import's test takes its files.
set -eu
cd "$(dirname "$0")/../../.."

bench/support/influxdb.sh
command -v influx >/dev/null || tests/support/debian_packages.sh influxdb-client
