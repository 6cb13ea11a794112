# shellcheck shell=sh
# Finds out which kind of site the machine has, and writes or changes it.

inspect_site() { step inspect "$CONFIG" "$DATA" >"$WORK/site"; }

site_fact() { fact "$1" "$WORK/site"; }

# The mark of a move may have outlasted its site.
is_moved_site() { [ -e "$MOVED_MARK" ] && [ -e "$MARK" ] && [ "$(site_fact packaged)" = no ]; }

# Sets SITE to new, to ours if the setup has made it, or to other with the reason in WHY_OTHER.
# It is used if the package's unedited file gives way to a site while its database stays.
find_site() {
  inspect_site
  SITE=other IS_USED_PACKAGE=no
  # Somebody has put the site to use after an interrupted --from, so its data are no leftovers.
  if [ -e "$PENDING/restoring" ] && { [ "$(service_pid)" != 0 ] || is_enabled; }; then rm "$PENDING/restoring"; fi
  if [ -e "$PENDING/restoring" ]; then
    [ -n "$FROM" ] || die "a run with --from was interrupted. Repeat it with --from." \
      "For an empty site instead, first delete $ETC, $DATA and $PENDING."
    SITE=new
  elif [ -e "$MARK" ] && [ "$(site_fact packaged)" = no ]; then
    SITE=ours
  elif has_own_unit; then
    WHY_OTHER="its service has settings of its own (systemctl cat saguin)"
  elif exists "$CONFIG" && [ "$(site_fact packaged)" != yes ]; then
    WHY_OTHER="$CONFIG was written or edited by hand"
  elif [ "$(site_fact data)" = no ]; then
    SITE=new
  elif [ -e "$MARK" ] && [ -e "$PENDING/new" ]; then
    SITE=new
    if exists "$CONFIG" && [ -z "$FROM" ]; then SITE=used; fi
  elif exists "$CONFIG"; then
    WHY_OTHER="$DATA holds data" IS_USED_PACKAGE=yes
  else
    die "$DATA holds data, but $CONFIG is missing, so nothing was changed." \
      "Put that file back, or move the data away for a new site."
  fi
}

# Succeeds if the owner wants a site on the data of the package's broker. No answer is a no.
wants_used_site() {
  [ -z "$FROM" ] || return 1
  [ "$HAS_CHOICES" = no ] || return 0
  # Then --yes answers the questions of the upgrade.
  if is_kept; then return 1; fi
  [ "$YES" = no ] || return 0
  [ -t 0 ] || return 1
  say "The package's broker holds data. They can stay, and this machine's clients need no login afterwards either." >&2
  (confirm "Add logins and TLS for other machines, a login for the page, and daily backups?")
}

# Prints what the package's broker lacks, and how to get it.
used_site_advice() {
  say "It has no logins, TLS or backups, and serves only this machine. To add them and keep its data, run:" \
    "  sudo saguin-setup --backup-dir $DEFAULT_BACKUP_DIR"
}

note_used_site() {
  note "The broker has kept its data. This machine's clients still use 127.0.0.1:1883 without a login."
  if exists "$ETC/mqtt.pem"; then
    note "Other machines use port 8883, with TLS and a login."
  else
    note "Other machines can connect once the site has TLS, on port 8883."
  fi
  note "The page and /metrics now need the page's login."
}

# Succeeds if the run writes the setup's own configuration.
is_first_run() { [ "$SITE" = new ] || [ "$SITE" = used ]; }

plan_other_site() {
  if [ "$FROM$HAS_CHOICES" != no ]; then
    refuse_used_site "this machine has a site, and $WHY_OTHER. The setup leaves such a site as it is," \
      "so it cannot apply your flags, and nothing was changed. reference/by-hand.md of the manual has the steps."
  fi
  # Something else starts this site, and a second broker must not take over its files.
  [ -n "$UNIT_FILE" ] || getent passwd "$SERVICE_USER" >/dev/null ||
    die "$WHY_OTHER, but there is no saguin.service, so nothing was changed." \
      "For a new site, move $ETC and $DATA away. --from takes a folder of --init."
  note "The site keeps its configuration, passwords and data, because $WHY_OTHER."
  if [ "$IS_USED_PACKAGE" = yes ]; then note "$(used_site_advice)"; fi
}

# A site that the setup has made gives way only while nobody has edited it or stored anything.
plan_coming_back() {
  if [ "$SITE" = ours ] && [ -e "$PENDING/restored" ] && [ "$(cat "$PENDING/restored")" = "$FROM" ]; then
    say "An interrupted run has brought the site back already, so this one finishes it."
    FROM='' BACKUP_DIR='' SECRETS_ON_FAT=no
    return 0
  fi
  if [ "$(site_fact data)" = yes ] && [ ! -e "$PENDING/restoring" ]; then
    refuse_used_site "this machine's site holds data in $DATA, which --from would replace, so nothing was changed."
  fi
  if [ "$SITE" = ours ] && { [ "$(site_fact unedited)" != yes ] || has_own_unit; }; then
    refuse_used_site "this machine's site has been edited, and --from would replace it, so nothing was changed."
  fi
  SITE=new FROM_PORTS='1883 8883 9883' FROM_NEEDS_SITE=no
  from_inspect
  require_ports "$FROM_PORTS"
}

plan_site() {
  plan_certificates
  if is_first_run && [ -z "$FROM" ]; then ask_questions; fi
  if [ "$REMOTE_PAGE $TLS" = "yes no" ] && [ -z "$FROM" ] && ! exists "$ETC/page.pem"; then
    REMOTE_PAGE=no
    note "Without TLS the page stays closed to other machines. Give --remote-page again in that run."
  fi
  NEW_BACKUP_FOLDER=yes
  if [ "$SITE" = ours ]; then
    if [ "$BACKUP_DIR$SECRETS_ON_FAT" = no ]; then NEW_BACKUP_FOLDER=no; fi
    BACKUP_DIR=${BACKUP_DIR:-$(site_fact backup_dir)} BACKUP_FILES=$(site_fact backup_files)
    if [ "$(site_fact remote_page)" = yes ]; then REMOTE_PAGE=yes; fi
  fi
  if [ "$NEW_BACKUP_FOLDER" = yes ]; then
    BACKUP_DIR=${BACKUP_DIR:-$DEFAULT_BACKUP_DIR}
    plan_backup_folder
    if [ "$SITE$FROM" = new ]; then note_earlier_backups; fi
  fi
  WRITES_SITE=yes
  # A file that needs the service's variables has no facts, and its certificates are still renewed.
  if [ -n "$FROM" ] || [ "$SITE $HAS_CHOICES $(site_fact unedited)" = "ours no " ]; then
    WRITES_SITE=no
  else
    draft_site
    require_ports "$(fact port "$WORK/draft")"
  fi
}

# The new folder has a number if its name was taken. On a new card, the user may have forgotten --from.
note_earlier_backups() {
  site_earlier=${BACKUP_DIR_NOW%-[0-9]*}
  if [ -d "$site_earlier" ] && holds_backups "$site_earlier"; then
    note "This site is new and empty. The backups of an earlier one stay in $site_earlier. To bring that one back, run:" \
      "  sudo saguin-setup --from $(shell_word "$site_earlier")"
  fi
}

draft_site() {
  printf %s "$PHONE" >"$WORK/phone"
  step site --file="$CONFIG" --output="$WORK/saguin.yaml" --site="$SITE" --backup-dir="$BACKUP_DIR" \
    --backup-files="$BACKUP_FILES" --tls="$TLS" --remote-page="$REMOTE_PAGE" --phone-file="$WORK/phone" >"$WORK/draft"
  fact included "$WORK/draft" | while read -r _ site_file; do
    # The folder's owner could put a link there, through which root would write.
    [ "$(stat -Lc %u "${site_file%/*}/")" = 0 ] ||
      die "$site_file has backup_dir, but its folder is not root's, so nothing was changed. Move it to $ETC."
  done
}

# A client may have stored something while the questions were asked, or the source was checked.
stop_unused_site() {
  site_pid=$(service_pid)
  systemctl stop saguin.service
  # These data are known to be what an interrupted run has left.
  [ "$(site_fact data)" = no ] || return 0
  inspect_site
  [ "$(site_fact data)" = yes ] || return 0
  [ "$site_pid" = 0 ] || systemctl start saguin.service
  site_refusal="this machine's site has stored data meanwhile, so the setup leaves it as it is."
  if [ -n "$FROM" ] || [ "$(site_fact packaged)" != yes ]; then refuse_used_site "$site_refusal"; fi
  wants_used_site || refuse_used_site "$site_refusal" "$(used_site_advice)"
  SITE=used
  draft_site
}

# Like die, and says how to make way for another site.
refuse_used_site() {
  if has_own_unit; then die "$@"; fi
  site_old=old-$(date +%Y%m%d-%H%M%S)
  die "$@" "To give that site up, put its data and passwords aside, and run the setup again:" \
    "  sudo systemctl stop saguin && sudo mv $DATA $DATA.$site_old && sudo mv $ETC $ETC.$site_old"
}

make_site() {
  site_notes=$(wc -l <"$WORK/notes")
  if [ "$NEW_BACKUP_FOLDER" = yes ]; then make_backup_folder; fi
  if [ -n "$FROM" ]; then restore_site; elif is_first_run; then forget_move; fi
  # A run that only finishes this one skips those two steps, but must still say what they found.
  if [ "$NEW_BACKUP_FOLDER" = yes ]; then
    tail -n "+$((site_notes + 1))" "$WORK/notes" | write_file "$PENDING/notes" root:root 600
  elif [ -e "$PENDING/notes" ]; then
    cat "$PENDING/notes" >>"$WORK/notes"
  fi
  site_planned="$TLS $REMOTE_PAGE"
  if [ "$TLS" = yes ]; then make_certificates; fi
  if [ -e "$ETC/ca.pem" ] && [ -n "$BACKUP_DIR" ]; then copy_ca_to_backups; fi
  if [ "$SITE" = used ]; then write_file "$PENDING/used" root:root 600 </dev/null; fi
  if [ -e "$PENDING/used" ]; then note_used_site; fi
  if is_first_run; then
    RESTART=yes
    write_file "$PENDING/new" root:root 600 </dev/null
    say "saguin-setup has made this site, and renews its certificates." | write_file "$MARK" root:root 644
  fi
  if [ "$WRITES_SITE" = yes ]; then
    if [ -n "$FROM" ] || [ "$site_planned" != "$TLS $REMOTE_PAGE" ]; then draft_site; fi
    write_site
  fi
  if [ -n "$FROM" ]; then
    mv "$PENDING/restoring" "$PENDING/restored"
    sync "$PENDING"
  fi
}

# A new site keeps the password file that it finds, but would give mosquitto's users no ACL.
forget_move() {
  if [ -e "$MOVED_MARK" ] && [ -e "$ETC/users.passwd" ]; then
    mv -fT "$ETC/users.passwd" "$ETC/users.passwd.moved"
    sync "$ETC"
    note "This site does not have the users of mosquitto. Their file is now $ETC/users.passwd.moved."
  fi
  rm -f "$MOVED_MARK" "$PENDING/moved"
}

restore_site() {
  # Devices may have the passwords and the CA of the site that gives way.
  if [ ! -e "$PENDING/restoring" ] && [ -n "$(find "$ETC/" -mindepth 1 ! -name saguin.yaml)" ]; then
    site_aside=$(mktemp -d "$ETC.replaced-XXXXXX")
    cp -a "$ETC/." "$site_aside"
    sync -f "$site_aside"
    note "The files that were in $ETC are now in $site_aside."
  fi
  # After a power cut, no broker may start on half a site.
  systemctl --quiet disable saguin.service
  sync -f /etc/systemd/system
  say "$FROM" | write_file "$PENDING/restoring" root:root 600
  find "$ETC/" -mindepth 1 -delete
  rm -f "$PENDING"/*.password
  from_restore
  WRITES_SITE=$FROM_NEEDS_SITE
}

# The configuration comes last, so that a site either has all its files or counts as new.
write_site() {
  if is_first_run; then
    make_logins users.passwd operators.passwd
    if [ "$SITE" = used ]; then cp "$CONFIG" "$WORK/former.yaml"; fi
  else
    if [ "$(fact adds_operator "$WORK/draft")" = yes ]; then make_logins operators.passwd; fi
    write_included_files
    if cmp -s "$WORK/saguin.yaml" "$CONFIG"; then return 0; fi
    # A failed check puts this back, but never the name of a backup folder that the unit no longer opens.
    if [ "$NEW_BACKUP_FOLDER" = no ]; then cp "$CONFIG" "$WORK/former.yaml"; fi
  fi
  write_configuration "$WORK/saguin.yaml"
  RESTART=yes
}

# make_logins FILE... makes those of the site's password files that are missing.
make_logins() {
  step logins "$ETC" "$PENDING" "$@"
  for site_file; do
    chgrp "$SERVICE_USER" "$ETC/$site_file"
    chmod g+r "$ETC/$site_file"
  done
  sync -f "$ETC"
}

# A provider, and so its backup folder, may be written in an included file.
write_included_files() {
  fact included "$WORK/draft" >"$WORK/included"
  while read -r site_number site_file; do
    site_file=$(follow_own_links "$site_file") || die "$site_file is a link that others may have made, so it is not written"
    write_file "$site_file" "$(stat -c %u:%g "$site_file")" "$(stat -c %a "$site_file")" <"$WORK/saguin.yaml.$site_number"
    RESTART=yes
  done <"$WORK/included"
}

# Others may not read it, because a phone's URL is a secret.
write_configuration() { write_file "$(readlink -f "$CONFIG")" "root:$SERVICE_USER" 640 <"$1"; }

# check_site [OLD-EXECUTABLE]
check_site() {
  if ! run_check "$@"; then
    if [ -e "$WORK/former.yaml" ]; then write_configuration "$WORK/former.yaml"; fi
    die_of_check "the service would not start on this site"
  fi
  sed -n '/^warning: /p' "$WORK/said" >&2
}
