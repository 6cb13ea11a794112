# shellcheck shell=sh
# Keeps the way back from an upgrade until the new broker is healthy. Each replaced file stays as
# NAME.previous, and $PENDING has these facts for the run that finishes the work:
#
#   upgrade          "from VERSION", and "kept PATH" for each such file, with the executable first, or else
#                    the drop-in that makes the service run the package's earlier one
#   upgrade-backups  "backup PATH" and then "database PATH" for each database
#   upgrade-failed   exists once the new version has failed

# This is false until the executable is replaced, and again once somebody has gone back.
is_upgrading() (
  [ -e "$PENDING/upgrade" ] || exit 1
  executable=$(fact kept "$PENDING/upgrade" | head -n 1)
  [ -e "$executable.previous" ] && ! cmp -s "$executable.previous" "$executable"
)

# A version that has only failed is none to go back to, so a further upgrade keeps the one before it.
plan_going_back() {
  KEEPS_WAY_BACK=no
  if is_upgrading && [ -e "$PENDING/upgrade-failed" ] && ! in_service health; then KEEPS_WAY_BACK=yes; fi
}

# keep_previous PATH...
keep_previous() {
  [ "${KEEPS_WAY_BACK-}" != yes ] || return 0
  rm -f "$PENDING"/upgrade*
  say "from $OLD_VERSION" >"$WORK/upgrade"
  for back_file; do
    [ -e "$back_file" ] || continue
    rm -f "$back_file.previous"
    # A link takes no room. The other files may stay as they are, and mv refuses two names of one file.
    { [ "$back_file" = "$EXECUTABLE" ] && ln "$back_file" "$back_file.previous" 2>/dev/null; } ||
      cp -p "$back_file" "$back_file.previous"
    sync "$back_file.previous"
    say "kept $back_file" >>"$WORK/upgrade"
  done
  keep_backup_names
  write_file "$PENDING/upgrade" root:root 600 <"$WORK/upgrade"
}

# Makes the service run the package's own executable from its next start on.
leave_kept() {
  rm -f "$PENDING"/upgrade*
  if [ "$SITE" = new ]; then
    rm "$KEPT_DROP_IN"
  else
    keep_backup_names
    say "from $OLD_VERSION" "kept $KEPT_DROP_IN" | write_file "$PENDING/upgrade" root:root 600
    mv -fT "$KEPT_DROP_IN" "$KEPT_DROP_IN.previous"
  fi
  sync "$DROP_INS"
  systemctl daemon-reload
  RESTART=yes
}

keep_backup_names() {
  [ ! -e "$WORK/backups" ] || write_file "$PENDING/upgrade-backups" root:root 600 <"$WORK/backups"
}

# The old version's unpacked files can go only now, since its broker may load them until it stops.
finish_upgrade() {
  # These come last, because they would close the way back.
  if [ -e "$WAITING_SCOPES" ]; then
    step waiting-scopes || note "An operator has not got the scope all. Give it with: sudo saguin --passwd scope"
    systemctl reload saguin.service || die_of_service "saguin.service does not reload"
  fi
  if is_upgrading; then
    note "Upgraded from $(fact from "$PENDING/upgrade") to $VERSION."
    fact kept "$PENDING/upgrade" | while IFS= read -r back_file; do rm -f "$back_file.previous"; done
  fi
  if [ -d "${KEPT%/*}" ]; then
    rm -rf "${KEPT%/*}"
    drop_other_versions
  elif [ "$RESTART" = yes ] && is_archives_own; then
    drop_other_versions
  fi
}

# The portable file names its own folders, and a process those that it runs from. The package does the same.
drop_other_versions() {
  for back_file in /usr/lib/saguin/*-* /usr/lib/saguin/compiled/*; do
    # As an argument, the name would be in grep's own command line.
    say "${back_file##*/}" | grep -qsFf - "$EXECUTABLE" /proc/[0-9]*/cmdline /proc/[0-9]*/maps || rm -rf "$back_file"
  done
}

# The restore comes apart, because it loses messages, and is needless if the old version opens the data.
say_way_back() (
  old=$(fact from "$PENDING/upgrade")
  say "" "To go back to saguin $old, type:" "  sudo systemctl stop saguin"
  fact kept "$PENDING/upgrade" | while IFS= read -r file; do
    say "  sudo mv $(shell_word "$file.previous") $(shell_word "$file")"
  done
  say "  sudo systemctl daemon-reload" "  sudo systemctl reset-failed saguin" "  sudo systemctl start saguin"
  grep -qs '^backup ' "$PENDING/upgrade-backups" || exit 0
  say "The new version may have upgraded the data. If $old then refuses them (journalctl -u saguin), restore" \
    "the backup too. That loses what came after it:" "  sudo systemctl stop saguin"
  say_restores "$EXECUTABLE" <"$PENDING/upgrade-backups"
  say "  sudo systemctl reset-failed saguin" "  sudo systemctl start saguin"
)

# say_restores EXECUTABLE reads the lines "backup PATH" and "database PATH".
say_restores() (
  while IFS= read -r backup && IFS= read -r database; do
    say "  sudo $(shell_word "$1") --restore $(shell_word "${backup#* }") $(shell_word "${database#* }")"
  done
)
