# shellcheck shell=sh
# Copies the CA into the backup folder, since the broker cannot read its key. The service owns that
# folder, so root trusts no name in it.

copy_ca_to_backups() {
  if [ "$NEW_BACKUP_FOLDER" = yes ]; then ca_backups=$BACKUP_DIR_NOW; else ca_backups=$BACKUP_DIR; fi
  if [ ! -d "$ca_backups" ]; then
    warn "the backup folder $ca_backups is missing, so the CA was not copied there. Is its disk mounted?"
  elif ! ca_place=$(follow_own_links "$ca_backups"); then
    warn "$ca_place is a link that others may have made, so the CA was not copied to the backups." \
      "If it leads to the right folder, name that one with --backup-dir."
  elif ! copy_ca_into "$ca_place"; then
    warn "the CA was not copied to $ca_backups/ca. Keep copies of $ETC/ca.pem and $ETC/ca.key yourself."
  fi
}

copy_ca_into() (
  enter_without_links "$1" || exit 1
  if lacks_modes "$(mount_point_of "$1")"; then private=no; else private=yes; fi
  # Older backups may need another CA that lies there.
  if exists ca && ! is_own_ca_folder "$private"; then mv -T --backup=numbered ca ca-earlier || exit 1; fi
  umask 077
  mkdir -p ca && enter_without_links "$1/ca" || exit 1
  if [ "$private" = no ]; then
    [ -s ca.pem ] || { cp --remove-destination "$ETC/ca.pem" ca.pem && sync -f .; }
    exit
  fi
  is_roots_alone . || exit 1
  for part in ca.pem ca.key; do
    [ ! -e "$ETC/$part" ] || cmp -s "$ETC/$part" "$part" || write_file "./$part" root:root 0600 <"$ETC/$part" || exit 1
  done
)

# is_own_ca_folder PRIVATE
is_own_ca_folder() {
  [ ! -L ca ] && [ -d ca ] && { [ "$1" = no ] || is_roots_alone ca; } &&
    { ! exists ca/ca.pem || { [ -f ca/ca.pem ] && cmp -s "$ETC/ca.pem" ca/ca.pem; }; }
}

# The folder may have inherited the setgid bit.
is_roots_alone() { case $(stat -c '%u %a' "$1") in "0 700" | "0 2700") ;; *) return 1 ;; esac }
