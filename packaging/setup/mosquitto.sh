# shellcheck shell=sh
# Finds out how mosquitto runs on this machine, and which units go with it.

# Sets MOSQUITTO_IS_SERVICE, MOSQUITTO_PID, MOSQUITTO_IS_EVERYWHERE and BUSY_PORTS, or refuses.
find_mosquitto() {
  MOSQUITTO_IS_SERVICE=no MOSQUITTO_PID=0 MOSQUITTO_IS_EVERYWHERE=no
  mosquitto_main=$(unit_pid mosquitto.service)
  refuse_other_mosquitto "$mosquitto_main"
  if [ -n "$(systemctl show -p FragmentPath --value mosquitto.service)" ]; then
    if [ "$mosquitto_main" != 0 ]; then
      mosquitto_file=$(file_of_process "$mosquitto_main")
    else
      mosquitto_file=$(systemctl cat mosquitto.service 2>/dev/null | grep '^ExecStart=' | tail -n 1 | tr ' ' '\n' | file_among_words)
      [ -f "$mosquitto_file" ] || mosquitto_file=$MOSQUITTO_FILE
    fi
    if is_same_file "$mosquitto_file" "$MOSQUITTO_FILE"; then
      MOSQUITTO_IS_SERVICE=yes MOSQUITTO_PID=$mosquitto_main
    elif [ "$mosquitto_main" != 0 ] || systemctl is-enabled mosquitto.service >/dev/null; then
      say "mosquitto.service does not use $MOSQUITTO_FILE${mosquitto_file:+ but $mosquitto_file}, so it stays as it is, and may take a port at boot." \
        >>"$WORK/concerns"
    fi
  fi
  # Versions differ in where they listen without a listener line. This is 0.0.0.0:1883.
  if sockets_of "$MOSQUITTO_PID" | grep -qx 00000000:075B; then MOSQUITTO_IS_EVERYWHERE=yes; fi
  BUSY_PORTS=$(listening_sockets | cut -d ' ' -f 1 | as_ports |
    grep -vxF "$(ports_of "$MOSQUITTO_PID" && ports_of "$(service_pid)")" | xargs)
}

# Sets MOSQUITTO_DATABASE, and MOSQUITTO_STATE as src/cli/setup/mosquitto/saving.ts describes it. The file does not tell
# whether the process saves: it may have been edited since, or the disk may be full. SIGUSR1 makes mosquitto save,
# and does nothing without persistence.
ask_mosquitto_to_save() {
  MOSQUITTO_STATE=stopped MOSQUITTO_DATABASE=
  [ "$MOSQUITTO_PID" != 0 ] || return 0
  MOSQUITTO_STATE=unsaved
  MOSQUITTO_DATABASE=$(step mosquitto-database "$MOSQUITTO_FILE")
  [ -n "$MOSQUITTO_DATABASE" ] || return 0
  require_room_to_save
  catches_usr1 "$MOSQUITTO_PID" || return 0
  mosquitto_before=$(stamp_of "$MOSQUITTO_DATABASE") mosquitto_idle=0
  say "Asking mosquitto to save its data."
  kill -USR1 "$MOSQUITTO_PID"
  # It writes a file beside the database and then renames that. The time for which it has that open does not count.
  while [ "$(stamp_of "$MOSQUITTO_DATABASE")" = "$mosquitto_before" ]; do
    if [ $mosquitto_idle -ge 25 ]; then
      # A relative path has two possible places, and the right one shows only once the file exists.
      mosquitto_found=$(step mosquitto-database "$MOSQUITTO_FILE")
      [ "$mosquitto_found" != "$MOSQUITTO_DATABASE" ] || return 0
      MOSQUITTO_DATABASE=$mosquitto_found
      break
    fi
    find "/proc/$MOSQUITTO_PID/fd" -type l -printf '%l\n' 2>/dev/null | grep -qF "/${MOSQUITTO_DATABASE##*/}.new" ||
      mosquitto_idle=$((mosquitto_idle + 1))
    sleep 0.2
  done
  MOSQUITTO_STATE=saves
}

# mosquitto 2.0 overlooks a failed write at the end of its file, and replaces the database with the cut one.
require_room_to_save() {
  mosquitto_folder=$(nearest "${MOSQUITTO_DATABASE%/*}" test -d)
  mosquitto_kib=$(($(stat -Lc %s "$MOSQUITTO_DATABASE" 2>/dev/null || say 0) * 2 / 1024 + 1024))
  # Some file systems report no size.
  stat -f -c '%b %a %S' "$mosquitto_folder/" | awk -v kib=$mosquitto_kib '{ exit $1 > 0 && $2 * $3 < kib * 1024 }' ||
    die "the disk of $MOSQUITTO_DATABASE is too full for mosquitto to save safely, so nothing was changed." \
      "Do not stop or restart mosquitto, which could lose its data. Free $((mosquitto_kib / 1024 + 1)) MiB there, and run the same command again."
}

# The signal would end a mosquitto that is still loading its database.
catches_usr1() { grep -qs '^SigCgt:.*[2367abef]..$' "/proc/$1/status"; }

# Prints what changes whenever a file is written, or nothing if it is missing.
stamp_of() { TZ=UTC stat -Lc '%i %y' "$1" 2>/dev/null || :; }

# refuse_other_mosquitto SERVICE-PID. The ports of a container need not show here, but its processes do.
refuse_other_mosquitto() {
  # shellcheck disable=SC2013 # These are numbers.
  for mosquitto_other in $(grep -lsx mosquitto /proc/[0-9]*/comm | cut -d / -f 3); do
    [ "$mosquitto_other" != "$1" ] || continue
    is_same_file "/proc/$mosquitto_other/root$(file_of_process "$mosquitto_other")" "$MOSQUITTO_FILE" || continue
    die "mosquitto (process $mosquitto_other) runs outside mosquitto.service, so nothing was changed." \
      "Stop it, which saves its data, and run the same command again."
  done
}

unit_pid() { systemctl show -p MainPID --value "$1"; }

is_same_file() { [ -f "$1" ] && [ "$(stat -Lc %d:%i "$1")" = "$(stat -Lc %d:%i "$2")" ]; }

file_among_words() { sed -n '/^\(-c\|--config-file\)$/{n;p;q;}'; }

# Prints the configuration file that a mosquitto was started with, or nothing.
file_of_process() (
  file=$(tr '\0' '\n' 2>/dev/null <"/proc/$1/cmdline" | file_among_words)
  case $file in '' | /*) say "$file" ;; *) say "$(readlink "/proc/$1/cwd")/$file" ;; esac
)

# Prints lines of ADDRESS:PORT INODE, with the first two in the kernel's hexadecimal.
listening_sockets() { cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk '$4 == "0A" { print $2, $10 }'; }

sockets_of() {
  [ "$1" != 0 ] || return 0
  {
    find "/proc/$1/fd" -lname 'socket:*' -printf '%l\n' 2>/dev/null
    listening_sockets
  } | awk 'NF == 1 { own[$1] } ("socket:[" $2 "]") in own { print $1 }'
}

as_ports() { while IFS=: read -r _ mosquitto_port; do say $((0x$mosquitto_port)); done; }

ports_of() { sockets_of "$1" | as_ports; }

# Prints the unit if it is active, and then the active ones that systemd stops with it.
running_with() (
  waiting=$1 seen=' '
  while [ -n "$waiting" ]; do
    # shellcheck disable=SC2086 # The names of units have no spaces.
    set -- $waiting
    unit=$1
    shift
    waiting=$*
    case $seen in *" $unit "*) continue ;; esac
    seen="$seen$unit "
    state=$(systemctl is-active "$unit") || [ "$state" = activating ] || continue
    say "$unit"
    for property in RequiredBy BoundBy RequisiteOf ConsistsOf; do
      others=$(systemctl show -p $property --value "$unit")
      waiting="$waiting${others:+ $others}"
    done
  done
)

# Starts the units that standard input names.
start_units() {
  while read -r mosquitto_unit; do
    systemctl start "$mosquitto_unit" </dev/null || warn "$mosquitto_unit does not start; see journalctl -u $mosquitto_unit"
  done
}

# A unit that requires mosquitto would start a disabled one, and fail with a masked one. A condition that
# does not hold is no failure.
hold_mosquitto_back() {
  mkdir -p "${MOSQUITTO_DROP_IN%/*}"
  say "# saguin-setup wrote this file. mosquitto does not start while saguin.service is enabled." "[Unit]" \
    "ConditionPathExists=!/etc/systemd/system/multi-user.target.wants/saguin.service" "After=saguin.service" |
    write_file "$MOSQUITTO_DROP_IN" root:root 644
  systemctl daemon-reload
}
