# shellcheck shell=sh
# What comes before an upgrade, while the old broker runs: the check, the notes and the backup.

is_kept() { [ -e "$KEPT_DROP_IN" ]; }

# Prints the executable that the service runs, if that is not this script's.
old_executable() {
  if is_kept; then
    say "$KEPT"
  elif [ "$INSTALL" != none ] && [ -n "$UNIT_FILE" ] && [ -e "$EXECUTABLE" ]; then
    say "$EXECUTABLE"
  fi
}

# run_check [OLD-EXECUTABLE] runs the strict check. It leaves the rights that the upgrade takes away in
# $WORK/upgrade-notes, and the data that only the owner can back up in $WORK/own-backups.
run_check() {
  upgrade_status=0
  in_service check || upgrade_status=1
  fact upgrade_note "$WORK/said" >"$WORK/upgrade-notes"
  fact own_backup "$WORK/said" >"$WORK/own-backups"
  if [ -s "$WORK/upgrade-notes" ] && ! loses_rights "${1-}"; then : >"$WORK/upgrade-notes"; fi
  sed -i '/^upgrade_note /d; /^upgrade_data /d; /^own_backup /d' "$WORK/said"
  return $upgrade_status
}

# If a site stores nothing, only the old executable can tell.
loses_rights() (
  [ "$(fact upgrade_data "$WORK/said")" != earlier ] || exit 0
  [ -n "$1" ] || exit 1
  unset SAGUIN_CACHE
  # The old package may have deleted its unpacked files, which must not come back in root's home.
  if [ "$1" = "$KEPT" ]; then export SAGUIN_CACHE=/usr/lib/saguin; fi
  if "$1" --setup-step has-no-implicit-rights >/dev/null 2>&1; then exit 1; fi
)

die_of_check() {
  cat "$WORK/upgrade-notes" >>"$WORK/said"
  die_of_step "$@"
}

say_own_backups() {
  sed 's/.*/saguin-setup cannot back up &, which the earlier version may refuse after the upgrade./' "$WORK/own-backups"
}

# agree QUESTION REFUSAL. Without a terminal, only --yes is a yes.
agree() {
  [ "$YES" = yes ] || confirm "$1" || die "$2" "Then run the setup again. With --yes it does not ask."
}

agree_to_notes() {
  if [ -s "$WORK/upgrade-notes" ]; then
    cat "$WORK/upgrade-notes" >&2
    agree "Upgrade, and take these rights away?" "$1 Write the lines for the rights that you want to keep."
  fi
  IS_AGREED=yes
}

# The old broker goes on running if any step fails.
prepare_upgrade() {
  say "Checking the site with saguin $VERSION, and making a backup."
  run_check "$(old_executable)" || die_of_check "saguin $VERSION would not start on this site, so nothing was upgraded"
  agree_to_notes "nothing was upgraded."
  if is_kept; then
    OLD_VERSION=$(version_of "$KEPT" 2>/dev/null) || OLD_VERSION="an earlier version"
    if [ -s "$WORK/own-backups" ]; then
      say_own_backups >&2
      agree "Have you made that backup?" "nothing was upgraded. Make that backup, as upgrades.md of the manual says."
    fi
    back_up_for_upgrade sqlite-backup
  else
    plan_going_back
    back_up_for_upgrade
  fi
}

# An earlier release may have left data, although no executable of it is there to be replaced.
review_earlier_data() {
  if [ ! -s "$WORK/upgrade-notes" ] || [ -e "$PENDING/agreed" ]; then return 0; fi
  if [ "$SITE" = new ] || { [ "$RESTART" = no ] && [ "$(service_pid)" != 0 ]; }; then
    # No broker is about to stop, and a site that comes back from its backups should serve at once.
    note "$(cat "$WORK/upgrade-notes")"
  else
    end_uninterrupted
    agree_to_notes "the new version was not started."
  fi
}

# Exits with 3 if the upgrade should wait. Standard output gets the commands that restore the backups.
prepare_package_upgrade() {
  upgrade_waits=no
  if ! run_check "$(old_executable)"; then
    upgrade_waits=yes
    say "saguin: the new version fails its check of this site:" >&2
    cat "$WORK/said" >&2
  fi
  cat "$WORK/upgrade-notes" >&2
  say_own_backups >&2
  if [ -s "$WORK/upgrade-notes" ] || [ -s "$WORK/own-backups" ]; then upgrade_waits=yes; fi
  if grep -qs user "$WAITING_SCOPES"; then
    upgrade_waits=yes
    say "saguin: an operator's new scope waits for saguin-setup." >&2
  fi
  # After a removal there is no old executable, so the new one will start in any case.
  if [ $upgrade_waits = yes ] && is_kept; then exit 3; fi
  if ! in_service package-backup; then
    cat "$WORK/said" >&2
    say "saguin: there is no backup from before the upgrade." >&2
    exit 3
  fi
  say_backups >&2
  grep -e '^backup ' -e '^database ' "$WORK/said" | say_restores "$EXECUTABLE"
}

# back_up_for_upgrade [STEP]
back_up_for_upgrade() {
  in_service "${1:-backup}" || die_of_step "there is no backup, so nothing was upgraded"
  grep -e '^backup ' -e '^database ' "$WORK/said" >"$WORK/backups" || :
  # Without a unit, the backup could only be made after the executable was replaced.
  if [ -e "$PENDING/back-up" ] && [ "$SAGUIN" = "$EXECUTABLE" ]; then keep_backup_names; fi
  rm -f "$PENDING/back-up"
  # If the new broker fails to start, there is no report.
  say_backups
}

say_backups() {
  fact backup "$WORK/said" | while IFS= read -r upgrade_backup; do
    say "The backup from before is $upgrade_backup. Delete it once you no longer need to go back."
  done
}
