# shellcheck shell=sh
# The order of the steps. Everything that can refuse comes before the first change, and every change
# can be repeated.

set -eu
umask 022
define_paths
