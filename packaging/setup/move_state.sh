# shellcheck shell=sh
# A move either ends with a healthy saguin, or is taken back. Until then saguin.service is disabled, so
# mosquitto runs after a power cut. The folder $MOVE exists meanwhile, and holds:
#
#   units       the units that ran, mosquitto first     etc, drop-ins  copies of the former site's folders
#   enabled     the brokers that were enabled           aside          where the former database is
#   service     mosquitto.service is what moves         has-data       that database holds something
#   cleared     the database in $DATA is the move's     converted      saguin may start
#   hook        the script for certbot                  before-stop    mosquitto's process and database

begin_move() {
  move_new=$MOVE.new
  rm -rf "$move_new"
  mkdir "$move_new"
  {
    if [ "$MOSQUITTO_IS_SERVICE" = yes ]; then running_with mosquitto.service; fi
    if [ "$(service_pid)" != 0 ]; then running_with saguin.service; fi
  } >"$move_new/units"
  if [ "$MOSQUITTO_IS_SERVICE" = yes ]; then
    : >"$move_new/service"
    if systemctl is-enabled mosquitto.service >/dev/null; then say mosquitto.service; fi
  fi >"$move_new/enabled"
  if [ -n "$UNIT_FILE" ] && is_enabled; then say saguin.service >>"$move_new/enabled"; fi
  mkdir "$move_new/etc" "$move_new/drop-ins"
  if [ -d "$ETC" ]; then cp -a "$ETC/." "$move_new/etc"; fi
  if [ -d "$DROP_INS" ]; then cp -a "$DROP_INS/." "$move_new/drop-ins"; fi
  say "$DATA/before-move-$(date +%Y%m%d-%H%M%S)" >"$move_new/aside"
  sync -f "$move_new"
  IS_MOVING=yes
  mv -T "$move_new" "$MOVE"
  sync "$PENDING"
  watch_move
}

# No trap runs after SIGKILL, so a process of its own waits for this one's end, and for that of its children.
watch_move() {
  # shellcheck disable=SC2016 # The inner shell expands it.
  setsid sh -c 'while [ -d "$1" ] && [ -d "/proc/$2" ]; do sleep 0.5; done
    [ -d "$1" ] && flock /run/saguin-setup.lock true && exec sh "$3" --settle-move' \
    sh "$MOVE" $$ "$SCRIPT" </dev/null >/dev/null 2>&1 9>&- &
}

stop_mosquitto() {
  if [ "$MOSQUITTO_PID" != 0 ]; then
    say "process $(unit_pid mosquitto.service)" "path $MOSQUITTO_DATABASE" "stamp $(stamp_of "$MOSQUITTO_DATABASE")" |
      write_file "$MOVE/before-stop" root:root 600
  fi
  systemctl stop mosquitto.service
}

# Succeeds if the process has ended without writing its database.
stop_lost_data() {
  [ -e "$MOVE/before-stop" ] && [ "$(unit_pid mosquitto.service)" != "$(fact process "$MOVE/before-stop")" ] &&
    [ "$(stamp_of "$(fact path "$MOVE/before-stop")")" = "$(fact stamp "$MOVE/before-stop")" ]
}

clear_site_for_move() {
  systemctl --quiet disable saguin.service
  sync -f /etc/systemd/system
  systemctl stop saguin.service
  if [ -e "$DATA/saguin.db" ]; then
    inspect_site
    if [ "$(site_fact data)" = yes ]; then : >"$MOVE/has-data"; fi
    rm -f "$DATA/saguin.db.disk-reserve"
    mkdir -m 700 "$(cat "$MOVE/aside")"
    move_database "$DATA" "$(cat "$MOVE/aside")"
  fi
  sync -f "$DATA"
  write_file "$MOVE/cleared" root:root 600 </dev/null
  find "$ETC/" -mindepth 1 ! -name certificate-names -delete
  rm -f "$PENDING"/*.password "$PENDING/new"
}

# move_database FROM-FOLDER TO-FOLDER
move_database() { find "$1" -mindepth 1 -maxdepth 1 -name 'saguin.db*' -exec mv -t "$2" {} +; }

finish_move() {
  RESTART=yes
  start_service
  await_health
  # Enabling saguin.service then switches both at once.
  if [ -e "$MOVE/service" ]; then hold_mosquitto_back; fi
  if [ -e "$MOVE/hook" ]; then
    mkdir -p "${CERTBOT_HOOK%/*}"
    write_file "$CERTBOT_HOOK" root:root 755 <"$MOVE/hook"
  fi
  systemctl --quiet enable saguin.service
  sync -f /etc/systemd/system
  if [ -e "$MOVE/service" ]; then systemctl --quiet disable mosquitto.service; fi
  grep -vx mosquitto.service "$MOVE/units" | start_units
  # Devices may have the passwords and the CA of the site that has given way.
  if [ -n "$(find "$MOVE/etc" -mindepth 1 ! -name saguin.yaml)" ]; then
    move_kept=$(mktemp -d "$ETC.replaced-XXXXXX")
    cp -a "$MOVE/etc/." "$move_kept"
    say "" "The files that were in $ETC are now in $move_kept." >>"$PENDING/moved"
  fi
  sync -f /etc/systemd/system
  move_unused=$(cat "$MOVE/aside")
  if [ -e "$MOVE/has-data" ]; then move_unused=; fi
  end_move
  if [ -n "$move_unused" ]; then rm -rf "$move_unused"; fi
}

end_move() {
  mv -T "$MOVE" "$MOVE.over"
  IS_MOVING=no
  rm -rf "$MOVE.over"
  sync "$PENDING"
}

# It can be repeated. A step that fails must not keep mosquitto from its start, so that comes early.
undo_move() {
  IS_MOVING=no
  [ -d "$MOVE" ] || return 0
  # The unit is missing if the move ended before its installation.
  systemctl --quiet disable saguin.service 2>/dev/null || :
  systemctl stop saguin.service 2>/dev/null || :
  if grep -qx mosquitto.service "$MOVE/units"; then
    if systemctl start mosquitto.service; then
      say "The move is taken back, and mosquitto runs." >&2
    else
      warn "mosquitto.service does not start again; see journalctl -u mosquitto"
    fi
    if stop_lost_data; then
      warn "mosquitto did not save at its stop, so it has lost the retained messages and sessions that were only in its memory"
    fi
  fi
  sed '/^saguin\.service$/,$d' "$MOVE/units" | start_units
  restore_former_site
  systemctl daemon-reload
  xargs -r -n 1 systemctl --quiet enable <"$MOVE/enabled"
  start_units <"$MOVE/units"
  end_move
}

restore_former_site() {
  if [ -e "$MOVE/cleared" ]; then
    if [ -e "$DATA/saguin.db" ]; then
      # Clients may have reached saguin meanwhile, and after a power cut its owner may have worked on it.
      move_failed=$(mktemp -d "$DATA/failed-move-XXXXXX")
      move_database "$DATA" "$move_failed"
      cp -a "$ETC/." "$move_failed/etc"
      say "The files of this attempt stay in $move_failed, which you can delete." >&2
    fi
    rm -f "$MOVE/converted" "$DATA"/saguin.db* "$PENDING/admin.password" "$PENDING/moved" "$PENDING/notes"
    find "$ETC/" -mindepth 1 -delete
    find "$MOVE/etc" -mindepth 1 -maxdepth 1 -exec cp -a -t "$ETC" {} +
    rm -f "$DROP_INS/low-ports.conf" "$DROP_INS/backups.conf"
    find "$MOVE/drop-ins" -mindepth 1 -maxdepth 1 -exec cp -a -t "$DROP_INS" {} +
    if [ -e "$MOVE/service" ]; then rm -f "$MOSQUITTO_DROP_IN"; fi
    if [ -e "$MOVE/hook" ]; then rm -f "$CERTBOT_HOOK"; fi
    sync -f "$ETC"
    rm "$MOVE/cleared"
    sync "$MOVE"
  fi
  move_aside=$(cat "$MOVE/aside")
  if [ -d "$move_aside" ] && [ ! -L "$move_aside" ]; then
    move_database "$move_aside" "$DATA"
    rmdir "$move_aside"
  fi
}

# A saguin that has taken over stays. Otherwise mosquitto has the later data.
settle_interrupted_move() {
  rm -rf "$MOVE.over"
  if [ -d "$MOVE" ]; then
    IS_MOVING=yes
    if [ -e "$MOVE/converted" ] && { [ "$(service_pid)" != 0 ] || is_enabled; } &&
      { [ ! -e "$MOVE/service" ] || [ "$(unit_pid mosquitto.service)" = 0 ]; }; then
      say "Finishing the interrupted move from mosquitto."
      SAGUIN=$EXECUTABLE
      uninterrupted finish_move
    else
      uninterrupted undo_move
    fi
    read_unit
  fi
  if [ "$ONLY_SETTLE" = yes ]; then exit; fi
}
