#!/bin/sh
# Fetches the C library that a portable file carries, from the distribution that this machine uses. apt
# checks the signatures. It keeps its lists in DIRECTORY, so this needs no root and installs nothing.
#
#     packaging/c_library.sh packages DIRECTORY ARCHITECTURE [NAME]...  its .deb files, and those named
#     packaging/c_library.sh source DIRECTORY NAME=VERSION...           these source packages
set -eu
what=$1
mkdir -p "$2"
cd "$2"
shift 2
if ! command -v apt-get >/dev/null; then
  echo "this machine has no apt-get" >&2
  exit 1
fi

mkdir -p apt/lists/partial apt/sources
trap 'rm -rf apt' EXIT
: >apt/status
# These hooks are about the machine's own lists.
echo '#clear APT::Update;' >apt/apt.conf
architecture=$(dpkg --print-architecture)
type=deb-src
if [ "$what" = packages ]; then architecture=$1 type=deb && shift; fi
for list in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; do
  [ -r "$list" ] || continue
  sed "/^deb-src/d; s/^deb[[:space:]]/$type /; s/^Types:.*/Types: $type/" "$list" >"apt/sources/${list##*/}"
done

get() {
  apt-get -qq -c apt/apt.conf -o Dir::State="$PWD/apt" -o Dir::State::status="$PWD/apt/status" -o Dir::Cache="$PWD/apt" \
    -o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts="$PWD/apt/sources" \
    -o APT::Architecture="$architecture" -o APT::Architectures="$architecture" \
    -o Acquire::Languages=none "$@"
}

# Another vendor's repository may lack this architecture, or sources. If it matters, the download fails.
get update || true
if [ "$what" = packages ]; then
  get download libc6 libgcc-s1 "$@"
  # This package has the licence of libgcc.
  get download "$(dpkg-deb --field libgcc-s1_*.deb Depends | grep -o 'gcc-[0-9]*-base')"
else
  get source --download-only --only-source "$@"
fi
