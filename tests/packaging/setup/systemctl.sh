#!/bin/sh
# Stands in for systemctl in the root of boot.sh. It runs a unit's ExecStart= as its User= and with its
# Environment=, but has no sandbox and restarts nothing. It knows Requires= and ConditionPathExists=!.
# "systemctl default" starts the enabled units, as a boot does. /run/units/calls lists what it was asked.
set -eu
echo "$*" >>/run/units/calls
verb='' unit='' property='' now=no
while [ $# -gt 0 ]; do
  case $1 in
  -p) property=$2 && shift ;;
  --now) now=yes ;;
  -*) ;;
  *) if [ -z "$verb" ]; then verb=$1; else unit=${1%.service}; fi ;;
  esac
  shift
done
state=/run/units/$unit
link=/etc/systemd/system/multi-user.target.wants/$unit.service
file=
for folder in /usr/lib /run /etc; do
  if [ -e "$folder/systemd/system/$unit.service" ]; then file=$folder/systemd/system/$unit.service; fi
done

text() {
  for part in "$file" "/etc/systemd/system/$unit.service.d/"*.conf; do
    if [ -e "$part" ]; then echo "# $part" && cat "$part" && echo; fi
  done
}
values() { text | sed -n "s/^$1=//p"; }
value() { values "$1" | tail -n 1; }
running() { [ -s "$state.pid" ] && [ -d "/proc/$(cat "$state.pid")" ]; }
required_by() {
  for other in /etc/systemd/system/*.service; do
    if grep -qs "^Requires=.*\b$unit.service" "$other"; then echo "${other##*/}"; fi
  done
}

start() {
  if running; then return; fi
  [ -n "$file" ]
  for other in $(values Requires); do /usr/bin/systemctl start "$other"; done
  absent=$(value ConditionPathExists)
  if [ -e "${absent#!}" ]; then return; fi
  user=$(value User) command=$(value ExecStart) output=$(value StandardOutput)
  user=${user:-root}
  cd /
  case $unit in saguin*)
    install -d -o "$user" -g "$user" -m 750 /var/lib/saguin /var/cache/saguin /run/saguin
    cd /var/lib/saguin
    ;;
  esac
  umask 027
  # shellcheck disable=SC2046,SC2086 # The tests' units have no quotes.
  set -- setpriv --reuid "$user" --regid "$user" --init-groups \
    $(values AmbientCapabilities | sed 's/CAP_\(.*\)/--inh-caps +\L\1 --ambient-caps +\1/') \
    env -i --default-signal PATH="$PATH" CACHE_DIRECTORY=/var/cache/saguin $(values Environment) ${command#-}
  if [ "$(value Type)" = oneshot ]; then
    "$@" </dev/null >"${output#file:}" 2>&1 9>&- || [ "$command" != "${command#-}" ]
  else
    setsid "$@" </dev/null >>"$state.log" 2>&1 7>&- 8>&- 9>&- &
    echo $! >"$state.pid"
    # Such a service is ready once it listens.
    while [ "$(value Type)" = notify ] && ! ss -Hlp | grep -q "pid=$!,"; do
      running
      sleep 0.05
    done
  fi
}

stop() {
  for other in $(required_by); do /usr/bin/systemctl stop "$other"; done
  if running; then kill "$(cat "$state.pid")"; fi
  while running; do sleep 0.05; done
}

case $verb:$property in
daemon-reload: | reset-failed:) ;;
cat:) [ -n "$file" ] && text ;;
show:FragmentPath) echo "$file" ;;
show:MainPID) if running; then cat "$state.pid"; else echo 0; fi ;;
show:RequiredBy) required_by | xargs ;;
show:BoundBy | show:ConsistsOf | show:RequisiteOf) echo ;;
enable: | preset:)
  mkdir -p "${link%/*}" && ln -sf "$file" "$link"
  if [ $now = yes ]; then start; fi
  ;;
disable:)
  rm -f "$link"
  if [ $now = yes ]; then stop; fi
  ;;
default:) for other in "${link%/*}"/*; do /usr/bin/systemctl start "${other##*/}"; done ;;
is-enabled:) if [ -L "$link" ]; then echo enabled; else echo disabled && exit 1; fi ;;
is-active:) running ;;
start:) start ;;
stop:) stop ;;
restart:) stop && start ;;
reload:) kill -HUP "$(cat "$state.pid")" ;;
*) echo "systemctl.sh: $verb $property is not imitated" >&2 && exit 1 ;;
esac
