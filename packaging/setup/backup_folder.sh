# shellcheck shell=sh
# Chooses and makes the folder for backups. The setup never mounts a disk or edits fstab. If the service
# cannot use the disk as it is mounted, backups fail until the user has typed the printed commands.
#
#   BACKUP_DIR_NOW, BACKUP_MOUNT_NOW   where the folder and its disk are during this run
#   BACKUP_DIR, BACKUP_MOUNT           where the service finds them; they differ for a disk that a desktop mounted

plan_backup_folder() {
  case $BACKUP_DIR in *[[:cntrl:]]*) die "the name of the backup folder has a control character" ;; esac
  backup_wish=$BACKUP_DIR
  locate_backup_folder "$backup_wish"
  if [ -n "$backup_fault" ] && [ -n "$FROM" ] && [ "$backup_wish" = "$(fact backup_dir "$WORK/from")" ]; then
    # A site must come back even from a disk that can take no new backups.
    note "" "Backups cannot go to $BACKUP_DIR_NOW, because $backup_fault."
    locate_backup_folder "$DEFAULT_BACKUP_DIR"
  fi
  [ -z "$backup_fault" ] || die "backups cannot go to $BACKUP_DIR_NOW, because $backup_fault." \
    "Nothing was changed. --backup-dir names another folder."

  # An earlier yes holds for its folder.
  if is_sites_backup_dir "$BACKUP_DIR" && [ "$BACKUP_FILES" = yes ]; then return; fi
  BACKUP_FILES=yes
  if lacks_modes "$BACKUP_MOUNT_NOW" && [ "$SECRETS_ON_FAT" != yes ]; then
    confirm "The disk at $BACKUP_MOUNT_NOW cannot keep files private, but without passwords and keys a backup
brings back only the database. Back them up there too?" || BACKUP_FILES=no
  fi
}

is_sites_backup_dir() { [ "$SITE" = ours ] && [ "$1" = "$(site_fact backup_dir)" ]; }

# Sets the four variables above, and backup_fault if the folder will not do.
locate_backup_folder() {
  # The site stores the folder without links, so a link in its path was made later. A typed path may have any.
  if [ "$1" = "${TYPED_BACKUP_DIR-}" ] && ! is_sites_backup_dir "$1"; then
    BACKUP_DIR_NOW=$(realpath -m -- "$1")
  elif ! BACKUP_DIR_NOW=$(follow_own_links "$1"); then
    backup_fault="it is a link that others may have made. If it leads to the right folder, name that one"
    return 0
  fi
  # Looking into the folder triggers an automount.
  ls "$BACKUP_DIR_NOW/" >/dev/null 2>&1 || true
  BACKUP_MOUNT_NOW=$(mount_point_of "$BACKUP_DIR_NOW")
  BACKUP_MOUNT=$(lasting_mount_point "$BACKUP_MOUNT_NOW")
  backup_fault=$(backup_place_fault)
  [ -z "$backup_fault" ] || return 0
  BACKUP_DIR_NOW=$(own_backup_folder "$BACKUP_DIR_NOW")
  BACKUP_DIR=$(lasting_path "$BACKUP_DIR_NOW")
  # The choice can lead to a forbidden place, as from /var/lib to the data folder.
  backup_fault=$(backup_place_fault)
  [ -n "$backup_fault" ] || backup_fault=$(backup_access_fault)
}

# A desktop mounts a disk only after a login, and in a folder that is closed to other users.
lasting_mount_point() (
  case $1 in
  /media/*/* | /run/media/* | /home/*/* | /root/*)
    uuid=$(disk_tag UUID "$1")
    if [ -n "$uuid" ] && [ "$(mounted FSROOT "$1")" = / ] && ! fstab_options "$1" >/dev/null; then
      set -- "/mnt/backup-${uuid%%-*}"
    fi
    ;;
  esac
  say "$1"
)

lasting_path() { say "$BACKUP_MOUNT${1#"$BACKUP_MOUNT_NOW"}"; }

backup_place_fault() (
  expected=$(nearest "$BACKUP_DIR_NOW" fstab_options)
  existing=$(nearest "$BACKUP_DIR_NOW" exists)
  if [ ${#expected} -gt ${#BACKUP_MOUNT_NOW} ] || [ "$(mounted FSTYPE "$BACKUP_MOUNT_NOW")" = autofs ]; then
    say "the disk that /etc/fstab names for $expected is not mounted" && exit
  fi
  [ -d "$existing" ] || { say "$existing is not a folder" && exit; }
  case $(lasting_path "$BACKUP_DIR_NOW")/ in
  /tmp/* | /var/tmp/* | /run/* | /dev/* | /proc/* | /sys/*) say "files there do not last" ;;
  "$DATA"/* | "$ETC"/* | /var/cache/saguin/* | /usr/lib/saguin/* | /usr/share/saguin/*)
    say "they would be lost together with the broker's own folder"
    ;;
  # The folder would lie on the card, and the disk would hide it later.
  /mnt/* | /media/*) [ "$BACKUP_MOUNT_NOW" != / ] || say "no disk is mounted there" ;;
  esac
)

backup_access_fault() (
  [ -w "$(nearest "$BACKUP_DIR_NOW" exists)" ] || { say "it is read-only" && exit; }
  # On a disk without modes, the printed line for fstab opens all folders.
  if lacks_modes "$BACKUP_MOUNT_NOW"; then inner=$BACKUP_MOUNT_NOW; else inner=$BACKUP_DIR_NOW; fi
  closed=$(nearest "$(dirname "$inner")" is_closed_to_service)
  if [ "$BACKUP_MOUNT" != "$BACKUP_MOUNT_NOW" ] && [ ${#closed} -lt ${#BACKUP_MOUNT_NOW} ]; then exit; fi
  [ "$closed" = / ] ||
    say "the user $SERVICE_USER may not enter $closed (sudo chmod o+x $(shell_word "$closed") lets all users in)"
)

# The user may not exist yet. If it does, a group or an ACL may let it in.
is_closed_to_service() {
  [ -n "$(find "$1" -maxdepth 0 -type d ! -perm -o+x)" ] && ! as_service_user test -x "$1"
}

# The service gets a folder to itself: below one of the user's, and beside one of another site. It is never
# a mount point, so it is missing whenever its disk is.
own_backup_folder() (
  if is_free_for_backups "$1"; then say "$1" && exit; fi
  if [ "$1" != "$BACKUP_MOUNT_NOW" ] && { holds_backups "$1" || [ -e "$1/ca/ca.pem" ]; }; then
    stem=$(say "$1" | sed 's|/saguin-[0-9]*$|/saguin|')
  else
    stem=${1%/}/saguin
  fi
  candidate=$stem number=1
  until is_free_for_backups "$candidate"; do
    number=$((number + 1))
    candidate=$stem-$number
  done
  say "$candidate"
)

is_free_for_backups() {
  exists "$1" || return 0
  if [ -L "$1" ] || [ ! -d "$1" ] || mountpoint -q "$1"; then return 1; fi
  if is_sites_backup_dir "$(lasting_path "$1")"; then return 0; fi
  if is_named_by_drop_in "$(lasting_path "$1")"; then
    # An interrupted run has made the folder, or else a site that was removed.
    if holds_backups "$1"; then return 1; fi
  else
    # An empty folder such as /srv must keep its owner.
    case ${1##*/} in saguin*) [ -z "$(ls -A "$1")" ] ;; *) return 1 ;; esac
  fi
}

holds_backups() { [ -n "$(find "$1" -maxdepth 1 -name '*-[0-9]*-[0-9]*T[0-9]*Z.db' -print -quit)" ]; }

make_backup_folder() {
  # The drop-in comes first, since it tells a repeated run that the folder is this site's.
  draft_backup_drop_in
  mkdir -p "$BACKUP_MOUNT" "$BACKUP_DIR_NOW" || die "cannot make the backup folder $BACKUP_DIR_NOW"
  if ! lacks_modes "$BACKUP_MOUNT_NOW"; then
    (enter_without_links "$BACKUP_DIR_NOW" && chown "$SERVICE_USER:$SERVICE_USER" . && chmod 0750 .) ||
      die "cannot give the backup folder $BACKUP_DIR_NOW to the user $SERVICE_USER"
  fi
  # The broker never makes the folder, so it must survive a disk that is pulled out at once.
  sync "$BACKUP_DIR_NOW" "$BACKUP_DIR_NOW/.."

  BACKUP_READY=yes
  # shellcheck disable=SC2016 # The inner shell expands it.
  if ! backup_fault=$(as_service_user sh -c \
    'ls "$1" >/dev/null && file=$(mktemp "$1/.test-XXXXXX") && echo test >"$file" && rm "$file"' \
    sh "$BACKUP_DIR" 2>&1); then
    BACKUP_READY=no
    lacks_modes "$BACKUP_MOUNT_NOW" || [ "$BACKUP_MOUNT" != "$BACKUP_MOUNT_NOW" ] ||
      die "the user $SERVICE_USER cannot write to the backup folder $BACKUP_DIR:" "$backup_fault"
  fi
  if [ "$SITE" = new ]; then switch_backup_folder; fi
  note_backup_limits
  note_backup_mounting
}

note_backup_limits() {
  if is_in_memory "$BACKUP_DIR_NOW"; then
    note_memory backups "$BACKUP_DIR" "$BACKUP_DIR_NOW"
  else
    case $(disk_of "$BACKUP_DIR_NOW") in "$(disk_of /)" | "$(disk_of "$DATA")")
      note "" "The backups in $BACKUP_DIR are on this machine's own card or disk, and do not survive it." \
        "To keep them on another disk, mount it and run: sudo saguin-setup --backup-dir FOLDER"
      ;;
    esac
  fi
  lacks_modes "$BACKUP_MOUNT_NOW" || return 0
  if [ "$BACKUP_FILES" = yes ]; then
    note "" "Whoever has the backup disk can read the password files and keys on it. The CA's key is not there," \
      "so a site that comes back from it cannot renew its certificates. Keep a copy of $ETC/ca.key."
  else
    note "" "The backup disk cannot keep files private, so its backups hold only the database. They cannot bring" \
      "back the configuration, the passwords, the certificates, or the tables and alerts saved on the page." \
      "Use a disk with ext4, or run: sudo saguin-setup --secrets-on-fat"
  fi
  case $(mounted FSTYPE "$BACKUP_MOUNT_NOW") in vfat | msdos)
    note "FAT32 holds no file of 4 GiB or more, so backups fail once the database is that large."
    ;;
  esac
}
