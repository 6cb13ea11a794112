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

# Whether the options of this mount decide who may read its files. fuseblk is NTFS or exFAT.
lacks_modes() {
  case $(mounted FSTYPE "$1") in vfat | msdos | exfat | ntfs | ntfs3 | fuseblk | cifs | smb3) ;; *) return 1 ;; esac
}

# Whether the machine can run without this mount.
is_extra_disk() {
  case $1 in / | /boot | /boot/* | /home | /usr | /var | /var/lib) return 1 ;; esac
}
