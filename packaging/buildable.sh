#!/bin/sh
# Prints those targets, with commas, that a plain `make build` makes. Only root can install a cross
# compiler, and its lack must not keep a user from building for this machine.
#
#     packaging/buildable.sh THIS-MACHINE TARGET...
set -eu

host=$1
shift
# Where tools.sh can install what is missing, the build lets it do so.
installs() { [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null; }
buildable=""
for target in "$@"; do
  if [ "$target" = "$host" ] || installs || "${0%/*}/tools.sh" "$target" >&2; then
    buildable="$buildable,$target"
  else
    echo "$target is left out, because its tools are missing" >&2
  fi
done
echo "${buildable#,}"
