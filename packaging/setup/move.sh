# shellcheck shell=sh
# The move from mosquitto: a trial, then the site's files, and only then the stop. The conversion is in
# src/cli/setup/mosquitto/, and move_state.sh takes an unfinished move back.

# Sets MOSQUITTO_FILE in place of FROM, if that names no site and no backups of saguin.
find_mosquitto_file() {
  MOSQUITTO_FILE=
  [ -n "$FROM" ] || return 0
  if [ -f "$FROM/mosquitto.conf" ] && ! exists "$FROM/saguin.yaml" &&
    [ -z "$(find "$FROM/" -maxdepth 4 -name '*-[0-9]*-[0-9]*T[0-9]*Z.db' -print -quit)" ]; then
    MOSQUITTO_FILE=$FROM/mosquitto.conf FROM=''
  elif [ -f "$FROM" ] && [ "${FROM%.conf}" != "$FROM" ]; then
    MOSQUITTO_FILE=$FROM FROM=''
  fi
}

wants_move() {
  if [ -n "$MOSQUITTO_FILE" ]; then
    inspect_site
    is_moved_site && is_same_file "$(cat "$MOVED_MARK")" "$MOSQUITTO_FILE" && is_enabled || return 0
    say "This site has taken over from mosquitto already, so nothing is converted again."
    return 1
  fi
  [ -z "$FROM" ] && [ -t 0 ] || return 1
  move_pid=$(unit_pid mosquitto.service)
  move_port=$(ports_of "$move_pid" | grep -x -m 1 -e 1883 -e 8883 -e 9883) || return 1
  move_file=$(file_of_process "$move_pid")
  [ -f "$move_file" ] && inspect_site && gives_way_to_move || return 1
  confirm "mosquitto.service has port $move_port. Take over its clients and data, after a trial?" || return 1
  MOSQUITTO_FILE=$move_file
}

# The package's unedited site gives way, and a site of the setup that nobody has edited or used.
gives_way_to_move() {
  if has_own_unit || [ -e "$PENDING/restoring" ]; then return 1; fi
  if [ "$(site_fact packaged)" = yes ]; then return 0; fi
  [ "$(site_fact data)" = no ] && { ! exists "$CONFIG" || [ "$(site_fact unedited)" = yes ]; }
}

move_from_mosquitto() {
  plan_move
  begin_changes
  begin_move
  write_moved_site
  if [ "$MOSQUITTO_IS_SERVICE" = yes ]; then
    say "Stopping mosquitto.service."
    stop_mosquitto
  fi
  if stop_lost_data; then MOSQUITTO_STATE=lost; else MOSQUITTO_STATE=stopped; fi
  convert_for_good
  # Once saguin runs, it may acknowledge messages that mosquitto would lack.
  uninterrupted finish_move
  finish_upgrade
  if [ -e "$ETC/ca.pem" ]; then copy_ca_to_backups; fi
  report
  end_changes
}

plan_move() {
  inspect_site
  gives_way_to_move ||
    refuse_used_site "this machine has a site that has been edited or used, so nothing was changed."
  SITE=new NEW_BACKUP_FOLDER=yes BACKUP_FILES=yes
  : >"$WORK/concerns"
  find_mosquitto
  plan_certificates
  ask_mosquitto_to_save
  say "Converting $MOSQUITTO_FILE for a trial."
  try_move
  if [ "$(site_fact data)" = yes ]; then
    say "The package's broker has data in $DATA. They stay there as a backup, and its clients get mosquitto's rules." \
      >>"$WORK/concerns"
  fi
  fact concern "$WORK/converted" >>"$WORK/concerns"
  say "" "What will be different:"
  fact difference "$WORK/converted" | as_list
  MOVE_IS_AGREED=$YES
  if [ -s "$WORK/concerns" ]; then
    say "" "What needs your attention:"
    as_list <"$WORK/concerns"
    say ""
    [ "$YES" = yes ] || confirm "Go on with the move?" ||
      die "the move needs your yes to these points, so nothing was changed. To give it, add --yes."
    MOVE_IS_AGREED=yes
  fi
  ask_questions
  if [ "$REMOTE_PAGE $TLS" = "yes no" ]; then
    REMOTE_PAGE=no
    note "Without TLS the page stays closed to other machines. Give --remote-page again in that run."
  fi
  BACKUP_DIR=${BACKUP_DIR:-$DEFAULT_BACKUP_DIR}
  plan_backup_folder
  if [ -t 0 ]; then try_move; fi
}

# An indented line belongs to the one before it.
as_list() { sed -e 's/^ /     /' -e t -e 's/^/  - /'; }

try_move() {
  convert nothing
  # Another program may have one of mosquitto's ports on another address.
  require_ports "$(fact port "$WORK/converted" | grep -vxF "$(ports_of "$MOSQUITTO_PID")")"
}

# convert nothing|files|all
convert() {
  move_page=no
  if [ "$TLS" = yes ]; then move_page=$REMOTE_PAGE; fi
  printf %s "$PHONE" >"$WORK/phone"
  step mosquitto --write="$1" --file="$MOSQUITTO_FILE" --etc="$ETC" --data="$DATA" --hook="$MOVE/hook" \
    --state="$MOSQUITTO_STATE" --everywhere="$MOSQUITTO_IS_EVERYWHERE" --busy-ports="$BUSY_PORTS" \
    --backup-dir="${BACKUP_DIR:-$DEFAULT_BACKUP_DIR}" --backup-files="$BACKUP_FILES" --tls="$TLS" \
    --remote-page="$move_page" --phone-file="$WORK/phone" >"$WORK/converted"
}

# All slow work, and all that can fail without mosquitto's last data, is done while that still runs.
write_moved_site() {
  install_program
  read_unit
  clear_site_for_move
  make_backup_folder
  if [ "$TLS" = yes ]; then make_certificates; fi
  make_logins operators.passwd
  convert files
  say "saguin-setup has made this site, and renews its certificates." | write_file "$MARK" root:root 644
  allow_low_ports "$(fact port "$WORK/converted")"
  read_unit
  in_service check-files || die_of_step "the service would not start on the converted site"
}

convert_for_good() {
  say "Converting mosquitto's data."
  convert all
  # Clients went on working after the trial, and mosquitto may have failed to save at its stop.
  fact concern "$WORK/converted" | grep -vxFf "$WORK/concerns" >"$WORK/new-concerns" || :
  if [ "$MOVE_IS_AGREED" = no ] && [ -s "$WORK/new-concerns" ]; then
    die "mosquitto's latest data need your attention. To move all the same, add --yes." \
      "$(as_list <"$WORK/new-concerns")"
  fi
  # A run that only finishes this one must still say these things.
  write_file "$PENDING/notes" root:root 600 <"$WORK/notes"
  report_move | write_file "$PENDING/moved" root:root 600
  say "$MOSQUITTO_FILE" | write_file "$MOVED_MARK" root:root 644
  sync -f "$DATA"
  write_file "$MOVE/converted" root:root 600 </dev/null
}

report_move() {
  say ""
  fact note "$WORK/converted"
  if [ -e "$MOVE/has-data" ]; then say "The database of the package's broker stays as a backup in $(cat "$MOVE/aside")."; fi
  if [ -s "$WORK/new-concerns" ]; then
    say "" "What needs your attention, besides the points of the trial:"
    as_list <"$WORK/new-concerns"
  fi
  if [ "$MOSQUITTO_IS_SERVICE" = yes ]; then
    say "" "mosquitto is disabled, and its files are unchanged. To go back to it, with the data that it last saved:" \
      "  sudo systemctl disable --now saguin" "  sudo rm $MOSQUITTO_DROP_IN" "  sudo systemctl daemon-reload" \
      "  sudo systemctl enable --now mosquitto"
  else
    say "" "mosquitto's files are unchanged. See to it that nothing starts it again, such as a container's restart policy." \
      "To go back to it, run this and then start it:" "  sudo systemctl disable --now saguin"
  fi
}
