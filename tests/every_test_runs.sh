#!/bin/sh
# Fails when a test file is on no command line of the targets that CI and a release run, or when a file
# declares tests under a name that no target looks for and nothing imports it. Also fails when CI leaves
# too many files to the night.
set -eu

# A fault that only the night finds has been merged already, so tests/release_tests.txt may not grow freely.
MOST_NIGHTLY=130

plan=$(MAKEFLAGS='' make --dry-run test-executable release-files test-built test-systemd | grep ' test ')
status=0
for file in $(find bench packaging src tests -name '*_test.ts'); do
  case "$plan" in
    *" $file"*) ;;
    *) echo "$file is run by no target of the Makefile" >&2 && status=1 ;;
  esac
done
for file in $(grep -rl --include='*.ts' --exclude='*_test.ts' '^ *Deno\.test(' tests); do
  grep -rqF "/$(basename "$file")\"" tests ||
    { echo "$file declares tests that nothing runs; call it *_test.ts" >&2 && status=1; }
done
nightly=$(MAKEFLAGS='' make --dry-run release-files | grep -o '_test\.ts' | wc -l)
if [ "$nightly" -gt "$MOST_NIGHTLY" ]; then
  echo "tests/release_tests.txt names $nightly files, more than $MOST_NIGHTLY; move the quickest to CI" >&2
  status=1
fi
exit "$status"
