#!/bin/sh
# Puts the unmodified clients in place that the interop tests drive: Debian's mosquitto-clients,
# mosquitto (for mosquitto_passwd, and as a reader of our password files), python3-paho-mqtt,
# python3-pika, python3-jinja2, openssl, sqlite3, curl, strace and iproute2, npm's mqtt and amqplib
# below .interop/. What is there is left alone; what cannot be installed is an error, never a reason
# to test less.
set -eu
cd "$(dirname "$0")/../../.."

MQTTJS=5.18.1
AMQPLIB=2.4.6

tests/support/debian_packages.sh mosquitto-clients mosquitto openssl sqlite3 curl strace iproute2 \
  python3-paho-mqtt python3-pika python3-jinja2

version() {
  node -p "require('./.interop/node_modules/$1/package.json').version" 2>/dev/null || true
}
if [ "$(version mqtt)" != "$MQTTJS" ] || [ "$(version amqplib)" != "$AMQPLIB" ]; then
  mkdir -p .interop
  npm install --prefix .interop --no-save --no-audit --no-fund --ignore-scripts \
    "mqtt@$MQTTJS" "amqplib@$AMQPLIB"
fi
