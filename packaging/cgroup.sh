# shellcheck shell=sh
# Read by the scripts that start the broker, which may not read /proc or /sys itself. Exports two limits
# of this process, as the launcher does for the portable file.

# The soft limit on open files holds for every kind of build, since the runtime never lowers it.
# shellcheck disable=SC3045 # Every shell that starts the broker has -n.
SAGUIN_OPEN_FILES=$(ulimit -n)
export SAGUIN_OPEN_FILES

# The least memory limit of the process's cgroup and its parents.
export SAGUIN_CGROUP_BYTES=0
if [ -r /proc/self/cgroup ]; then
  while IFS=: read -r _ controllers group; do
    case ,$controllers, in
      ,,) top=/sys/fs/cgroup ;;
      *,memory,*) top=/sys/fs/cgroup/memory ;;
      *) continue ;;
    esac
    # A container under cgroup v1 has its own group at the top, and not under the host's path.
    while :; do
      for file in memory.max memory.high memory.limit_in_bytes; do
        { read -r bytes <"$top$group/$file"; } 2>/dev/null || continue
        # Without a limit, the file says "max" or holds a number of 19 digits or more.
        case $bytes in '' | *[!0-9]* | ???????????????????*) continue ;; esac
        if [ "$SAGUIN_CGROUP_BYTES" -eq 0 ] || [ "$bytes" -lt "$SAGUIN_CGROUP_BYTES" ]; then
          SAGUIN_CGROUP_BYTES=$bytes
        fi
      done
      case $group in */*) group=${group%/*} ;; *) break ;; esac
    done
  done </proc/self/cgroup
fi
