# shellcheck shell=sh
# Reads the unit, runs steps with its rights, and starts it.

# Sets UNIT_FILE, which is empty if there is no unit, and the EXECUTABLE and ARGUMENTS of its command.
# That is the command which it has once the package's upgrade is finished.
read_unit() {
  systemctl daemon-reload
  case $(systemctl is-enabled saguin.service 2>&1) in
  masked*) die "saguin.service is masked. To use it, run: sudo systemctl unmask saguin" ;;
  esac
  UNIT_FILE=$(systemctl show -p FragmentPath --value saguin.service)
  EXECUTABLE=/usr/bin/saguin ARGUMENTS=
  [ -n "$UNIT_FILE" ] || return 0
  # This leaves the lines of [Service], each whole and as KEY=VALUE.
  systemctl cat saguin.service | awk '
    /^[ \t]*[#;]/ { next }
    sub(/\\$/, " ") { begun = begun $0; next }
    { $0 = begun $0; begun = ""; sub(/^[ \t]+/, ""); sub(/[ \t]*=[ \t]*/, "=") }
    /^\[/ { inside = /^\[Service\]/; next }
    inside && NF' >"$WORK/unit"
  read -r EXECUTABLE ARGUMENTS <<END
$(sed -n 's/^ExecStart=//p' "$WORK/unit" | grep -vF "$KEPT" | grep . | tail -n 1)
END
  case $EXECUTABLE in
  /*/saguin) ;;
  *) die "saguin.service starts $EXECUTABLE, which the setup does not know, so nothing was changed" ;;
  esac
}

# Succeeds if the service would run something other than the site that the setup writes.
has_own_unit() {
  case $UNIT_FILE in
  '') return 1 ;;
  /usr/lib/* | /lib/*) ;;
  *) return 0 ;;
  esac
  [ "$EXECUTABLE $ARGUMENTS" != "/usr/bin/saguin --config $CONFIG --ready-file /run/saguin/ready" ] ||
    grep -vx -e "User=$SERVICE_USER" -e EnvironmentFile=-/run/saguin/cgroup "$WORK/unit" |
    grep -q -e '^User=' -e '^EnvironmentFile=' -e '^Environment=.*SAGUIN_'
}

is_enabled() { systemctl is-enabled saguin.service >/dev/null; }

service_pid() { systemctl show -p MainPID --value saguin.service; }

# in_service STEP runs a step of src/cli/setup/in_service.ts, and leaves its output in $WORK/said.
in_service() {
  {
    say '[Unit]' 'Description=a step of saguin-setup' 'StartLimitIntervalSec=0' '[Service]'
    grep -vE '^(Exec(Start|Stop|Reload|Condition)|Restart|Standard|Type=|PIDFile=|RemainAfterExit=)' "$WORK/unit"
    # The running broker shares the folder in /run, so that must outlast this unit.
    say Type=oneshot TimeoutStartSec=infinity RuntimeDirectoryPreserve=yes \
      "StandardOutput=file:$WORK/said" StandardError=inherit \
      ${SAGUIN_CACHE:+"Environment=SAGUIN_CACHE=$SAGUIN_CACHE"} "ExecStart=-$SAGUIN --setup-step $1 $ARGUMENTS"
  } >"$WORK/check.service"
  if ! cmp -s "$WORK/check.service" "$CHECK_UNIT"; then
    # A private drop-in may hold a secret.
    write_file "$CHECK_UNIT" root:root 600 <"$WORK/check.service" || exit
    systemctl daemon-reload
  fi
  : >"$WORK/said"
  if systemctl start saguin-check.service && grep -qx passed "$WORK/said"; then return 0; fi
  [ -s "$WORK/said" ] || last_log_lines saguin-check.service >"$WORK/said"
  return 1
}

last_log_lines() { journalctl --no-pager --quiet --boot --output=cat --lines=20 --unit="$1"; }

# Like die, after the output of the last step.
die_of_step() {
  cat "$WORK/said" >&2
  die "$@"
}

start_service() {
  if [ "$RESTART" = yes ] || [ "$(service_pid)" = 0 ]; then
    say "Starting saguin.service."
    # systemd refuses to start a unit that has failed often. It has nothing to reset for a new one.
    systemctl reset-failed saguin.service 2>/dev/null || :
    systemctl restart saguin.service || die_of_service "saguin.service does not start"
  elif [ "$RELOAD" = yes ]; then
    systemctl reload saguin.service || die_of_service "saguin.service does not reload"
  fi
}

# Rounds are counted, since a board's clock may jump. Each takes at least three seconds, and a large
# database may need minutes for an upgrade.
await_health() {
  health_pid=$(service_pid) health_rounds=0
  until in_service health; do
    if [ "$health_pid" = 0 ] || [ "$(service_pid)" != "$health_pid" ]; then
      die_of_service "the broker has stopped"
    fi
    health_rounds=$((health_rounds + 1))
    if [ "$health_rounds" -eq 5 ]; then say "Waiting for the broker. It goes on if you press Ctrl-C."; fi
    if [ "$health_rounds" -eq 60 ]; then
      cat "$WORK/said" >&2
      die_of_service "the broker runs, but is not healthy yet"
    fi
  done
  # Another broker on the same port would have answered too.
  [ "$(service_pid)" != 0 ] || die_of_service "the broker has stopped"
  fact listener "$WORK/said" >"$WORK/listeners"
}

die_of_service() { die "$1. Its log (journalctl -u saguin) ends with:" "$(last_log_lines saguin.service)"; }
