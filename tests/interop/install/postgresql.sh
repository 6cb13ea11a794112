#!/bin/sh
# Puts Debian's PostgreSQL, HAProxy and PgBouncer in place. `postgresql.sh VERSION` adds conda-forge's build of that
# version below .interop/postgresql/, as `make campaign` does for the oldest and the newest.
set -eu
cd "$(dirname "$0")/../../.."

tests/support/debian_packages.sh postgresql haproxy pgbouncer procps
[ $# -gt 0 ] || exit 0

mkdir -p .interop/postgresql
exec 9>.interop/postgresql/lock
flock 9
HERE=$PWD/.interop/postgresql/$1
[ -x "$HERE/bin/postgres" ] ||
  micromamba create --quiet --yes --prefix "$HERE" --override-channels --channel conda-forge "postgresql=$1"
