# shellcheck shell=sh
# Read by the scripts that start the broker, which may not read /sys itself. Exports the least memory
# limit of this process's cgroup and its parents, as launcher/cgroup.c does for the portable file.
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
