# shellcheck shell=sh
# The last words of a run. A failed write ends the script, which keeps the passwords for the next run.

report() {
  if is_enabled; then
    say "" "saguin is running, and starts at every boot." ""
  else
    say "" "saguin is running. To start it at every boot, run: sudo systemctl enable saguin" ""
  fi
  report_addresses
  if [ "$SITE" != other ]; then
    inspect_site
    report_site
  fi
  # An overlay is usually switched on after the first run, so every run looks.
  note_if_in_memory data "$DATA"
  note_if_in_memory backups "${BACKUP_DIR:-$(site_fact backup_dir)}"
  if [ -s "$WORK/notes" ]; then say "" | cat -s - "$WORK/notes"; fi
  if [ -e "$PENDING/moved" ]; then cat "$PENDING/moved"; fi
}

# note_if_in_memory WHAT FOLDER
note_if_in_memory() {
  if [ -d "$2" ] && is_in_memory "$(realpath "$2")"; then note_memory "$1" "$2" "$(realpath "$2")"; fi
}

# note_memory WHAT FOLDER PLACE-NOW
note_memory() (
  sentence="The $1 in $2 are in memory, and do not survive a reboot."
  if grep -qsxF "$sentence" "$WORK/notes"; then exit; fi
  note "" "$sentence"
  [ "$(mounted FSTYPE "$(mount_point_of "$3")")" != overlay ] ||
    note "An overlay covers that folder. On Raspberry Pi OS, switch it off with raspi-config, reboot, and run the setup again."
)

report_line() { printf '  %-14s %s\n' "$1" "$2"; }

report_addresses() (
  everywhere="$(uname -n) $(addresses_for_devices)"
  while read -r protocol security port hosts; do
    case $hosts in '' | 0.0.0.0 | ::) hosts=$everywhere ;; esac
    case $protocol-$security in
    operations-tls) label="Web page" before=https:// after=/ ;;
    operations-plain) label="Web page" before=http:// after=/ ;;
    *-tls) label="$protocol over TLS" before='' after='' ;;
    *) label=$protocol before='' after='' ;;
    esac
    line=
    for host in $hosts; do
      case $host in *:*) host="[$host]" ;; esac
      line="${line:+$line  }$before$host:$port$after"
    done
    report_line "$label" "$line"
  done <"$WORK/listeners"
)

report_site() {
  # The report of the move says where mosquitto's users are.
  if ! is_moved_site; then report_login "MQTT user" device users.passwd; fi
  report_login "Page login" admin operators.passwd
  if [ -n "$(site_fact ntfy_topic)" ]; then
    report_line Phone "in the app ntfy, subscribe to the topic $(site_fact ntfy_topic)"
  elif [ -n "$(site_fact phone)" ]; then
    report_line Phone "alerts go to $(site_fact phone)"
  fi
  if is_moved_site && [ "$(site_fact tls)" = no ]; then
    if [ "$(site_fact remote_page)" = yes ]; then report_line CA "$ETC/ca.pem, which browsers need for the page"; fi
  elif [ -e "$ETC/ca.pem" ]; then
    report_line CA "$ETC/ca.pem, which clients need for TLS"
  fi
  if [ -n "$BACKUP_DIR" ]; then report_line Backups "$BACKUP_DIR"; fi
  report_line Configuration "$CONFIG; check a change with: sudo saguin-setup --check"
  if [ -e "$PENDING/device.password" ] || [ -e "$PENDING/admin.password" ]; then
    say "" "Note the passwords now. Only their hashes are kept."
  fi
}

# report_login LABEL USER FILE
report_login() {
  if [ -e "$PENDING/$2.password" ]; then
    report_line "$1" "$2  password $(cat "$PENDING/$2.password")"
  elif [ -e "$ETC/$3" ]; then
    report_line "$1" "as before; if its password is lost: sudo saguin --passwd add $ETC/$3 $2"
  fi
}
