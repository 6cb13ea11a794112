#!/usr/bin/env bash
# Puts the downloads of a release, their checksums and its notes into a new folder dist/. It takes them
# from compiled/ and portable/, which hold what `make tagged-release` made. A kind that failed has no folder.
set -euo pipefail
shopt -s failglob

if [ -d compiled ]; then
  usual=compiled
elif [ -d portable ]; then
  usual=portable
else
  echo "downloads: there is neither a folder compiled nor a folder portable" >&2
  exit 1
fi

for kind in compiled portable; do
  if [ -d $kind ]; then (cd $kind && sha256sum --check --quiet checksums.txt); fi
done

mkdir dist
cp $usual/saguin-*.tar.gz $usual/saguin_*.deb dist/
if [ -d portable ]; then
  # The manual gives these names, so they exist also where the usual names hold the same files.
  for archive in portable/saguin-*-linux-*.tar.gz; do
    cp "$archive" "dist/$(basename "$archive" .tar.gz)-portable.tar.gz"
  done
  # The licence of the C library in the portable files asks for its source beside them.
  cp portable/saguin-*-libc-source.tar.gz dist/
fi
(cd dist && sha256sum saguin* >checksums.txt)

{
  if [ ! -d compiled ]; then
    echo "**The executables of this release are portable ones, because the compiled ones failed to build" \
      "or to pass their tests.** They hold the same program and have passed the release's tests." \
      "At its first start, such a file unpacks about 120 MB into a cache directory." \
      "Set \`SAGUIN_CACHE\` to choose it."
    echo
  elif [ ! -d portable ]; then
    echo "**This release has no portable files, because they failed to build or to pass their tests.**" \
      "Its Linux executables need glibc 2.27 or newer. On any other Linux, keep the release that you have."
    echo
  fi
  cat $usual/notes.md
} >dist/notes.md
