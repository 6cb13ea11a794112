# shellcheck shell=sh
# What is mounted where. Paths are absolute and have no links. Nothing here changes the machine.

# nearest PATH COMMAND... prints the path or its nearest parent for which the command succeeds, or else /.
nearest() (
  place=$1
  shift
  while [ "$place" != / ] && ! "$@" "$place" >/dev/null 2>&1; do place=$(dirname "$place"); done
  say "$place"
)

mount_point_of() { nearest "$1" mountpoint -q; }

# mounted COLUMN MOUNT-POINT. Of several mounts in one place, as with an automount, the last one counts.
mounted() { findmnt --noheadings --raw --nofsroot --output "$1" --mountpoint "$2" | tail -n 1; }

is_automount() { findmnt --types autofs --mountpoint "$1" >/dev/null; }

fstab_options() { findmnt --fstab --first-only --noheadings --output OPTIONS --mountpoint "$1" 2>/dev/null; }

# has_option NAME OPTIONS
has_option() { case ",$2," in *",$1,"*) ;; *) return 1 ;; esac }

# disk_tag UUID|TYPE MOUNT-POINT prints nothing for a network share.
disk_tag() { blkid -c /dev/null -o value -s "$1" "$(mounted SOURCE "$2")" 2>/dev/null || true; }

# Prints the whole disk that holds a path, so that two partitions of one card are equal.
disk_of() (
  point=$(mount_point_of "$1")
  disk=$(lsblk --noheadings --raw --inverse --output NAME "$(mounted SOURCE "$point")" 2>/dev/null | tail -n 1)
  say "${disk:-$(stat -c %d "$point")}"
)

# Whether a reboot loses what is written there. An overlay writes to its upper folder.
is_in_memory() (
  point=$(mount_point_of "$1")
  case $(mounted FSTYPE "$point") in tmpfs | ramfs) exit 0 ;; overlay) ;; *) exit 1 ;; esac
  upper=$(mounted OPTIONS "$point" | tr , '\n' | sed -n 's/^upperdir=//p')
  [ -n "$upper" ] || exit 1
  case $(stat -f -c %T "$upper" 2>/dev/null) in tmpfs | ramfs) exit 0 ;; '' | overlay*) ;; *) exit 1 ;; esac
  # The initramfs of an older Raspberry Pi OS hides that folder, and so does a container. The overlay
  # still shows its sizes: a tmpfs fits into memory, and keeps no blocks for root.
  stat -f -c '%b %S %f %a' "$point" | awk -v memory="$(awk '/^MemTotal:/ { print $2 }' /proc/meminfo)" '
    { exit !($1 * $2 <= memory * 1024 && $3 == $4) }'
)

# Whether the options of this mount decide who may read its files. fuseblk is NTFS or exFAT.
lacks_modes() {
  case $(mounted FSTYPE "$1") in vfat | msdos | exfat | ntfs | ntfs3 | fuseblk | cifs | smb3) ;; *) return 1 ;; esac
}

# Whether the machine can run without this mount.
is_extra_disk() {
  case $1 in / | /boot | /boot/* | /home | /usr | /var | /var/lib) return 1 ;; esac
}
