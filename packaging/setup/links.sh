# shellcheck shell=sh
# Keeps root from writing wherever a link of somebody else points.

# Prints the path without links. It fails at a link that is not the owner's, and prints that link.
follow_own_links() (
  reached='' rest=$1/ hops=0
  while [ -n "$rest" ]; do
    name=${rest%%/*} rest=${rest#*/}
    if [ "$name" = .. ]; then
      reached=${reached%/*}
    elif [ -L "$reached/$name" ] && [ -n "$name" ]; then
      hops=$((hops + 1))
      # The kernel gives up after as many.
      if [ $hops -gt 40 ] || ! is_own_link "$reached/$name"; then say "$reached/$name" && exit 1; fi
      rest=$(readlink "$reached/$name")/$rest
      case $rest in /*) reached='' ;; esac
    elif [ "${name:-.}" != . ]; then
      reached=$reached/$name
    fi
  done
  say "${reached:-/}"
)

# Another machine may have written a disk or a share, and there a file's owner proves nothing.
is_own_link() {
  case $(stat -c %u "$1") in 0 | "${SUDO_UID:-0}") ;; *) return 1 ;; esac
  ! is_extra_disk "$(mount_point_of "$(dirname "$1")")"
}

# Root works in the current folder from then on, which another user cannot swap for a link.
enter_without_links() { cd -P "$1" && [ "$(pwd -P)" = "$1" ]; }
