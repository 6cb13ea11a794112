# shellcheck shell=sh
# What a run needs of the machine, its lock, and what it leaves behind if it is interrupted.

begin_run() {
  if [ ! -d /run/systemd/system ] || ! has systemctl; then
    die "this machine does not run systemd, so nothing was changed." \
      "saguin --init FOLDER writes a broker with logins, which you can start in another way."
  fi
  [ "$(id -u)" -eq 0 ] || die "this takes root, so put sudo before the command." \
    "For a trial without root, use saguin --init FOLDER."
  # Whoever can open the file can hold the lock.
  (umask 077 && : >>/run/saguin-setup.lock)
  exec 9>>/run/saguin-setup.lock
  flock -n 9 || die "another saguin-setup is running; wait for its end"
  WORK=/run/saguin-setup
  # It exists from the first change until the report, and holds the passwords that are not yet shown.
  PENDING=/var/lib/saguin-setup
  STAGE=/usr/lib/saguin-setup.tmp
  CHECK_UNIT=/run/systemd/system/saguin-check.service
  RESTART=no RELOAD=no IS_CHANGING=no
  # An interrupted run may have changed files that the running broker has not read.
  if [ -d "$PENDING" ]; then RESTART=yes; fi
  remove_temporary_files
  trap end_run EXIT
  trap 'exit 1' HUP INT TERM PIPE
  mkdir -m 700 "$WORK"
  : >"$WORK/notes"
}

begin_changes() {
  IS_CHANGING=yes
  install -d -m 700 "$PENDING"
  sync "${PENDING%/*}"
}

end_changes() {
  rm -rf "$PENDING"
  sync "${PENDING%/*}"
  IS_CHANGING=no
}

remove_temporary_files() {
  if [ -e "$CHECK_UNIT" ]; then
    systemctl stop saguin-check.service || warn "saguin-check.service does not stop"
    rm -f "$CHECK_UNIT"
    systemctl daemon-reload
  fi
  rm -rf "$WORK" "$STAGE"
}

end_run() {
  remove_temporary_files
  if [ "$IS_CHANGING" = yes ]; then
    say "The setup is not finished. Run the same command again, which also shows any new passwords." >&2
  fi
}
