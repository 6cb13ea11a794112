# shellcheck shell=sh
# What a run needs of the machine, its lock, and what it leaves behind if it is interrupted.

require_coreutils() {
  { realpath -ms / && cat -s /dev/null && sort -CV /dev/null; } >/dev/null 2>&1 ||
    die "this machine's realpath, cat or sort is a smaller one, such as BusyBox's, so nothing was changed." \
      "Install coreutils, and run the setup again."
}

begin_run() {
  if [ ! -d /run/systemd/system ] || ! (unset -f systemctl && has systemctl); then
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
  MOVE=$PENDING/move
  # SELinux denies a service the memory for compiled code if its executable lies in /usr/lib.
  STAGE=/usr/libexec/saguin-setup.tmp
  CHECK_UNIT=/run/systemd/system/saguin-check.service
  RESTART=no RELOAD=no IS_CHANGING=no IS_MOVING=no IS_UNINTERRUPTED=no WAS_INTERRUPTED=no NEW_EXECUTABLE=
  # An interrupted run may have changed files that the running broker has not read.
  if [ -d "$PENDING" ]; then RESTART=yes; fi
  remove_temporary_files
  trap end_run EXIT
  allow_signals
  mkdir -m 700 "$WORK"
  : >"$WORK/notes"
}

allow_signals() {
  trap 'WAS_INTERRUPTED=yes; exit 1' HUP INT QUIT TERM PIPE
  trap - TSTP
}

# uninterrupted COMMAND... runs a section that neither a signal nor failed output may end, such as that
# between a stop and a start. Its programs inherit this. It runs in this shell and can ask nothing.
# A failed command or die still ends the script, so call it as a plain command, and not in a condition.
uninterrupted() {
  if [ "$IS_UNINTERRUPTED" = yes ]; then
    "$@"
    return
  fi
  begin_uninterrupted
  "$@" </dev/null
  end_uninterrupted
}

begin_uninterrupted() {
  trap '' HUP INT QUIT TERM PIPE TSTP
  [ "$IS_UNINTERRUPTED" = no ] || return 0
  IS_UNINTERRUPTED=yes run_relays='' run_pipe=/run/saguin-setup.pipe
  exec 7>&1 8>&2
  start_relay >&7
  exec >"$run_pipe"
  # One relay for both keeps the order of the lines.
  if [ "$(stat -L -c %d:%i /proc/self/fd/7)" = "$(stat -L -c %d:%i /proc/self/fd/8)" ]; then
    exec 2>&1
  else
    start_relay >&8
    exec 2>"$run_pipe"
  fi
}

# Whatever it starts must not hold on to the output that a section has put aside.
systemctl() { command systemctl "$@" 7>&- 8>&-; }

# A relay shows what it reads from a new pipe, and goes on reading when nothing can be shown any more.
start_relay() {
  rm -f "$run_pipe"
  mkfifo -m 600 "$run_pipe"
  (exec <"$run_pipe" && { cat || cat >/dev/null; }) 2>/dev/null 9>&- &
  run_relays="$run_relays $!"
}

end_uninterrupted() {
  [ "$IS_UNINTERRUPTED" = yes ] || return 0
  exec >&7 2>&8 7>&- 8>&-
  rm -f "$run_pipe"
  # The wait is bounded, since a terminal may stall, and bash keeps the pipe open after some exits.
  for run_relay in $run_relays; do timeout 10 tail -s 0.02 --pid="$run_relay" -f /dev/null || :; done
  IS_UNINTERRUPTED=no
  allow_signals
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
  rm -rf "$WORK" "$STAGE" ${NEW_EXECUTABLE:+"$NEW_EXECUTABLE"}
}

# A second Ctrl-C, or the terminal whose loss has ended the run, must not end this too.
end_run() {
  begin_uninterrupted
  if [ "$IS_MOVING" = yes ]; then undo_move; fi
  remove_temporary_files
  if [ "$IS_CHANGING" = yes ]; then
    say "The setup is not finished. Run the same command again, which also shows any new passwords." >&2
  fi
  if [ "$WAS_INTERRUPTED ${ONLY_CHECK-}" = "no no" ] && is_upgrading; then
    say_way_back >&2
    if [ "$IS_CHANGING" = yes ]; then : >"$PENDING/upgrade-failed"; fi
  fi
  end_uninterrupted
}
