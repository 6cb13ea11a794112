#!/bin/sh
# Puts a NATS at .bench/nats-server that knows `sync_interval`, which came with 2.10. That is the
# system's, or else Debian 13's, which is unpacked from the system's mirror and not installed.
set -eu
cd "$(dirname "$0")/../.."

NATS="$PWD/.bench/nats-server"
[ ! -x "$NATS" ] || exit 0
mkdir -p .bench
tests/support/debian_packages.sh nats-server
if ! /usr/sbin/nats-server -v | grep -q 'v2\.[0-9]\.'; then
  ln -sf /usr/sbin/nats-server "$NATS"
  exit 0
fi

# shellcheck disable=SC2016 # apt expands the field
mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' "Release: $(. /etc/os-release && echo "$VERSION_CODENAME")" | head -n 1)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >sources.list
set -- -qq -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- \
  -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work"
# apt downloads as a user of its own.
chmod 1777 .
apt-get "$@" update
apt-get "$@" download nats-server
dpkg -x nats-server_*.deb .
mv usr/sbin/nats-server "$NATS"
