# shellcheck shell=sh
# What systemd must know of the backup folder. The service never depends on the disk's mount, so it starts
# without the disk and outlives it. A later mount reaches its sandbox without a restart.

# names_backup_folder DROP-IN FOLDER
names_backup_folder() { grep -qsxF "# Backups go to \"$2\"." "$1"; }

is_named_by_drop_in() {
  names_backup_folder "$DROP_INS/backups.conf" "$1" || names_backup_folder "$DROP_INS/backups.conf.draft" "$1"
}

# systemd ignores the draft, so a site keeps its working folder if the new one fails.
draft_backup_drop_in() {
  mkdir -p "$DROP_INS"
  backup_drop_in >"$WORK/backups.conf"
  write_file "$DROP_INS/backups.conf.draft" root:root 0644 <"$WORK/backups.conf"
}

# Puts the draft in force once the configuration names its folder, which a killed run may have left undone.
switch_backup_folder() {
  backup_draft=$DROP_INS/backups.conf.draft
  [ -e "$backup_draft" ] || return 0
  if [ "$NEW_BACKUP_FOLDER" = yes ]; then mount_backup_disk_when_plugged; fi
  if names_backup_folder "$backup_draft" "$BACKUP_DIR" && ! cmp -s "$backup_draft" "$DROP_INS/backups.conf"; then
    mv -fT "$backup_draft" "$DROP_INS/backups.conf"
    sync "$DROP_INS"
    RESTART=yes
  fi
  rm -f "$backup_draft"
}

backup_drop_in() (
  # systemd makes a bind mount of a folder that is named here. One below the mount point would keep the
  # disk in use after umount.
  if is_extra_disk "$BACKUP_MOUNT"; then opened=$BACKUP_MOUNT; else opened=$BACKUP_DIR; fi
  # Naming an automount would make the start wait for its disk.
  if is_automount "$opened" && [ -n "${opened%/*}" ]; then opened=${opened%/*}; fi
  quoted=\"-$(say "$opened" | sed 's/[\\"]/\\&/g; s/%/%%/g')\"
  say "# saguin-setup writes this file." "# Backups go to \"$BACKUP_DIR\"." "[Service]"
  case $opened/ in
  /home/* | /root/*)
    if is_extra_disk "$BACKUP_MOUNT"; then
      # BindPaths= would not follow the disk.
      say "ProtectHome=read-only" "ReadWritePaths=$quoted"
    else
      say "ProtectHome=tmpfs" "BindPaths=$quoted"
    fi
    ;;
  *) say "ReadWritePaths=$quoted" ;;
  esac
)

# A line in fstab mounts a disk only at boot. An automount would do it later too, but would block the
# broker at each look for the missing disk. So the device itself asks for the mount of that line.
mount_backup_disk_when_plugged() (
  for earlier in /etc/systemd/system/*.device.d/saguin-backups.conf; do
    [ ! -e "$earlier" ] || { rm "$earlier" && rmdir --ignore-fail-on-non-empty "${earlier%/*}"; }
  done
  is_extra_disk "$BACKUP_MOUNT" || exit 0
  uuid=$(disk_tag UUID "$BACKUP_MOUNT_NOW")
  [ -n "$uuid" ] || exit 0
  device=/etc/systemd/system/$(systemd-escape --path --suffix=device "/dev/disk/by-uuid/$uuid")
  mkdir -p "$device.d"
  say "# saguin-setup writes this file, so that the backup disk is mounted whenever it is plugged in." \
    "[Unit]" "Wants=$(systemd-escape --path --suffix=mount "$BACKUP_MOUNT")" |
    write_file "$device.d/saguin-backups.conf" root:root 0644
)

note_backup_mounting() (
  owner_options=uid=$SERVICE_USER,gid=$SERVICE_USER,umask=077
  unmount='' remount="sudo systemctl daemon-reload"
  if [ "$BACKUP_READY" = no ]; then
    note "" "NO BACKUP IS MADE YET: the user $SERVICE_USER cannot write to the disk as it is mounted now."
  fi
  # The options that keep other users out take effect only with a new mount.
  if [ "$BACKUP_READY" = no ] || lacks_modes "$BACKUP_MOUNT_NOW"; then
    unmount="sudo umount $(shell_word "$BACKUP_MOUNT_NOW") && "
    remount="$remount && sudo mount $(shell_word "$BACKUP_MOUNT")"
  fi
  if options=$(fstab_options "$BACKUP_MOUNT"); then
    if [ "$BACKUP_READY" = no ]; then
      ! lacks_modes "$BACKUP_MOUNT_NOW" || note "Give the line for $BACKUP_MOUNT in /etc/fstab the options $owner_options."
      note "Mount the disk again:" "  $unmount$remount"
    fi
    if ! is_extra_disk "$BACKUP_MOUNT"; then
      exit 0
    elif has_option x-systemd.automount "$options"; then
      note "" "An automount can hold up the service's start while its disk is missing. In the line for $BACKUP_MOUNT" \
        "in /etc/fstab, use nofail instead of x-systemd.automount and noauto."
    elif has_option noauto "$options"; then
      # A disk's own device asks for the mount, but a share has none.
      [ -z "$(disk_tag UUID "$BACKUP_MOUNT_NOW")" ] || exit 0
      note "" "$BACKUP_MOUNT is not mounted at boot. Replace noauto with nofail in its line in /etc/fstab."
    elif ! has_option nofail "$options"; then
      note "" "Add the option nofail to the line for $BACKUP_MOUNT in /etc/fstab, or the machine may not boot without that disk."
    fi
  elif is_extra_disk "$BACKUP_MOUNT"; then
    [ "$BACKUP_READY" = no ] || note ""
    if fstab_line=$(backup_fstab_line "$owner_options"); then
      note "The backup disk is not in /etc/fstab. To mount it at boot and whenever it is plugged in, type:" \
        "  ${unmount}printf '\\n%s\\n' $(shell_word "$fstab_line") | sudo tee -a /etc/fstab && $remount"
    else
      note "$BACKUP_MOUNT is not in /etc/fstab. Unless something else mounts it at boot, add it with the option nofail."
      ! lacks_modes "$BACKUP_MOUNT_NOW" || note "It also needs the options $owner_options."
    fi
  fi
)

# backup_fstab_line OWNER-OPTIONS fails for a share or a bind mount, whose options only the user knows.
backup_fstab_line() (
  uuid=$(disk_tag UUID "$BACKUP_MOUNT_NOW")
  [ -n "$uuid" ] && [ "$(mounted FSROOT "$BACKUP_MOUNT_NOW")" = / ] || exit 1
  type=$(mounted FSTYPE "$BACKUP_MOUNT_NOW")
  [ "$type" != fuseblk ] || type=$(disk_tag TYPE "$BACKUP_MOUNT_NOW")
  options=nofail,nosuid,nodev
  ! lacks_modes "$BACKUP_MOUNT_NOW" || options=$options,$1
  case $type in ext? | vfat | exfat) pass=2 ;; *) pass=0 ;; esac
  say "UUID=$uuid $(say "$BACKUP_MOUNT" | sed 's/\\/\\134/g; s/ /\\040/g') $type $options 0 $pass"
)

# Quotes a word of a command that the user will paste.
shell_word() {
  case $1 in
  *[!A-Za-z0-9/._-]*) say "'$(say "$1" | sed "s/'/'\\\\''/g")'" ;;
  *) say "$1" ;;
  esac
}
