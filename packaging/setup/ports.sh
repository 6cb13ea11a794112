# shellcheck shell=sh
# Sees that the service can have its ports. It reads /proc, because a small system has no ss.

# require_ports PORTS dies if a program other than the service listens on one of these TCP ports.
require_ports() (
  for port in $1; do
    for inode in $(listening_inodes "$port"); do
      # Processes end while ls looks at them.
      # shellcheck disable=SC2012 # BusyBox's find cannot match the target of a link.
      pid=$(ls -l /proc/[0-9]*/fd 2>/dev/null | awk -F / -v socket="socket:[$inode]" '
        /^\/proc\// { pid = $3 } index($0, socket) { print pid }' | sort -n | tail -n 1)
      if [ -z "$pid" ]; then
        listening_inodes "$port" | grep -qx "$inode" || continue
        die "a program outside this system has port $port, so nothing was changed"
      fi
      [ "$pid" = "$(service_pid)" ] || refuse_port "$port" "$pid"
    done
  done
)

# allow_low_ports PORTS lets the service listen below 1024 if one of these needs that.
allow_low_ports() {
  for ports_port in $1; do
    [ "$ports_port" -lt 1024 ] || continue
    mkdir -p "$DROP_INS"
    say "# saguin-setup wrote this file, because a listener has a port below 1024." "[Service]" \
      CapabilityBoundingSet=CAP_NET_BIND_SERVICE AmbientCapabilities=CAP_NET_BIND_SERVICE |
      write_file "$DROP_INS/low-ports.conf" root:root 644
    return
  done
}

listening_inodes() {
  for ports_table in /proc/net/tcp /proc/net/tcp6; do
    [ ! -e $ports_table ] ||
      awk -v end="$(printf ':%04X$' "$1")" '$4 == "0A" && $2 ~ end { print $10 }' $ports_table
  done
}

refuse_port() {
  ports_name=$(tr -cd '[:print:]' <"/proc/$2/comm")
  ports_unit=$(sed -n 's|.*:/system\.slice/\([^/]*\.service\)$|\1|p' "/proc/$2/cgroup" | head -n 1)
  ports_advice="Stop it or give it another port, and run the setup again."
  # The unit may be one that has only started the program, such as cron or Docker.
  if [ "$ports_unit" = "$ports_name.service" ]; then
    ports_advice="If you no longer need it, run \"sudo systemctl disable --now $ports_name\", and the setup again."
  fi
  if [ "$ports_name" = mosquitto ] && [ -z "$MOSQUITTO_FILE" ]; then
    ports_advice="$ports_advice
To take over its clients and data instead, run the setup with --from /etc/mosquitto."
  elif [ "$ports_name" = mosquitto ] && [ "$2" = "$(unit_pid mosquitto.service)" ]; then
    ports_file=$(file_of_process "$2")
    if [ -f "$ports_file" ] && ! is_same_file "$ports_file" "$MOSQUITTO_FILE"; then
      ports_advice="It uses $ports_file as its main file. To move it, run the setup with --from $ports_file."
    fi
  fi
  die "$ports_name (process $2${ports_unit:+ of $ports_unit}) has port $1, so nothing was changed." "$ports_advice"
}
