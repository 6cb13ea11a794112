# shellcheck shell=sh
# The order of the steps. Refusals come before the first change, and every change can be repeated.

set -eu
umask 022
export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
unset SAGUIN_CACHE
SCRIPT=$(readlink -f -- "$0")
CALLED_IN=$(pwd -P)
cd /

define_paths
[ "${1-}" = --help ] || require_coreutils
read_flags "$@"
begin_run
read_unit
if [ "$ONLY_CHECK $UNIT_FILE" = "yes " ]; then die "there is no saguin.service to check"; fi
if [ "$ONLY_CHECK" = no ]; then settle_interrupted_move; fi
plan_program

if [ "$FOR_PACKAGE" = yes ]; then
  prepare_package_upgrade
  exit
fi

if [ "$ONLY_CHECK" = yes ]; then
  check_site "$(old_executable)"
  sed '/^warning: /d; /^note: only sudo /d; /^passed$/d' "$WORK/said"
  cat "$WORK/upgrade-notes"
  if is_kept; then say "The service still runs the earlier version. To finish the upgrade, run: sudo saguin-setup"; fi
  exit
fi

if wants_move; then
  move_from_mosquitto
  exit
fi

find_site
if [ "$IS_USED_PACKAGE" = yes ] && wants_used_site; then SITE=used; fi
if [ "$SITE" = other ]; then
  plan_other_site
else
  if [ -n "$FROM" ]; then plan_coming_back; fi
  # Nobody should answer questions for a site that cannot start.
  if [ "$SITE$FROM" = new ]; then require_ports '1883 9883'; fi
  plan_site
fi
if [ "$SITE" != new ] && [ "$(service_pid)" = 0 ]; then require_ports "$(site_fact busy_port)"; fi
if [ "$SITE" = new ] && [ -n "$UNIT_FILE" ]; then stop_unused_site; fi
IS_AGREED=no
if [ "$SITE" != new ] && [ -n "$(old_executable)" ]; then prepare_upgrade; fi

begin_changes
if [ "$IS_AGREED" = yes ]; then write_file "$PENDING/agreed" root:root 600 </dev/null; fi
# A service that its owner has disabled stays so.
if [ "$SITE" = new ] || [ -z "$UNIT_FILE" ]; then write_file "$PENDING/enable" root:root 600 </dev/null; fi
# Data that an unknown version has left get their backup as soon as there is a unit to make it.
if [ "$SITE" != new ] && { [ -z "$UNIT_FILE" ] || [ "$INSTALL" = first ]; }; then
  write_file "$PENDING/back-up" root:root 600 </dev/null
fi
install_program
if [ "$SITE" != other ]; then make_site; fi
if [ "$SITE" != other ]; then switch_backup_folder; fi
read_unit
check_site
review_earlier_data
if [ -e "$PENDING/back-up" ]; then back_up_for_upgrade; fi
if [ -e "$PENDING/enable" ]; then systemctl --quiet enable saguin.service; fi
start_service
# For a site in use, install_program has begun this section.
end_uninterrupted
await_health
finish_upgrade
# A power cut must not take what the report promises.
sync -f /etc/systemd/system
report
end_changes
