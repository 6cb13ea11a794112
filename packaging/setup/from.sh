# shellcheck shell=sh
# --from makes the site from backups or from a stopped broker's folder. The broker does the work, in
# src/cli/setup/from/.

# Chooses the source, or refuses. It changes nothing.
from_inspect() {
  # A restore leaves no lock, so somebody has started the broker on the site of an interrupted run.
  if [ "$(site_fact data)" = yes ] && [ -n "$(find "$DATA/" -name '*.lock' ! -name '*.partial.lock')" ]; then
    die "a broker has used the data in $DATA since the interrupted run, so nothing was changed." \
      "To replace them, stop it and move them away."
  fi
  say "Checking $FROM."
  if ! step from-inspect "$FROM" "$ETC" "$DATA" >"$WORK/from" 2>"$WORK/from-refusal"; then
    fact note "$WORK/from" | sed -n '/^Passed over /p'
    cat "$WORK/from-refusal" >&2
    exit 1
  fi
  fact note "$WORK/from"
  FROM_NEEDS_SITE=$(fact needs_site "$WORK/from")
  REMOTE_PAGE=$(fact remote_page "$WORK/from")
  [ "$FROM_NEEDS_SITE" = yes ] || FROM_PORTS=$(fact ports "$WORK/from")
  [ -z "$BACKUP_DIR" ] || return 0
  # That folder has backups, so plan_backup_folder takes a new one on its disk.
  BACKUP_DIR=$(fact backup_dir "$WORK/from")
  if [ -z "$BACKUP_DIR" ]; then
    BACKUP_DIR=$DEFAULT_BACKUP_DIR
  elif [ "$FROM_NEEDS_SITE" = no ]; then
    # The disk already holds these secrets.
    SECRETS_ON_FAT=yes
  fi
}

from_restore() {
  say "Copying the data."
  step from-restore "$(fact origin "$WORK/from")" "$ETC" "$DATA" "$(id -u "$SERVICE_USER")" \
    "$(id -g "$SERVICE_USER")" "$BACKUP_DIR" "$BACKUP_FILES" >"$WORK/from-restored"
  fact note "$WORK/from-restored" >>"$WORK/notes"
  allow_low_ports "$FROM_PORTS"
  recall_move
  # A move from mosquitto puts its copies there. On the same machine, its hook may still renew them.
  if [ -d "$ETC/tls" ] && [ ! -e "$CERTBOT_HOOK" ]; then
    note "Backups hold no hook of certbot, so see to it that the certificates in $ETC/tls are renewed, or they expire." \
      "certificates.md of the manual has a hook. Give it the names of these files."
  fi
  # The site keeps its listeners, so certificates that none of them names would only mislead.
  [ "$(fact tls "$WORK/from")" = yes ] || TLS=no
}

# Backups hold neither the mark of a move nor mosquitto's drop-in, but the move has signed its configuration.
recall_move() {
  from_source=$(sed -n '1{/^# Check a change with/!q;}; 2s/^# Made from \(.*\)\.$/\1/p' "$CONFIG" 2>/dev/null) || return 0
  [ -n "$from_source" ] || return 0
  say "$from_source" | write_file "$MOVED_MARK" root:root 644
  # A mosquitto that runs or is enabled has other work by now.
  [ -n "$(systemctl show -p FragmentPath --value mosquitto.service)" ] && [ "$(unit_pid mosquitto.service)" = 0 ] &&
    ! systemctl is-enabled mosquitto.service >/dev/null || return 0
  hold_mosquitto_back
  note "This site has replaced mosquitto, so $MOSQUITTO_DROP_IN keeps that from starting."
}
