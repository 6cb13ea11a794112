# shellcheck shell=sh
# The command line and the three questions.

# The man page takes the second and the third paragraph.
usage() {
  cat <<'END'
Usage: sudo saguin-setup [OPTION]...

Makes saguin a service that starts at boot, with logins, TLS and daily backups.
Run it again to renew the certificates or to add an option. From a newer
archive, it makes a backup and upgrades. With --from /etc/mosquitto, it takes
over mosquitto's listeners, logins, rights and data, and then disables it.

  --backup-dir DIR  keep the backups there (default: /var/backups/saguin)
  --remote-page     let other machines open the web page, over TLS on port 9443
  --phone ntfy|URL  send alerts to a phone, through ntfy.sh or to this URL
  --secrets-on-fat  put passwords and keys into backups on a FAT disk too
  --from PATH       make the site from mosquitto, backups or a folder of --init
  --yes             agree to an upgrade's notes, a move, or a used package's site
  --check           only check the site, with the rights of the service
  --help            print this text

For a new site it asks about the first three, if it has a terminal.
END
}

read_flags() {
  BACKUP_DIR='' REMOTE_PAGE=no PHONE='' SECRETS_ON_FAT=no FROM='' YES=no ONLY_CHECK=no ONLY_SETTLE=no FOR_PACKAGE=no
  while [ $# -gt 0 ]; do
    case $1 in
    --backup-dir=* | --phone=* | --from=*) take_value "${1%%=*}" "${1#*=}" ;;
    --backup-dir | --phone | --from)
      take_value "$1" "${2-}"
      shift
      ;;
    --remote-page) REMOTE_PAGE=yes ;;
    --secrets-on-fat) SECRETS_ON_FAT=yes ;;
    --yes) YES=yes ;;
    # The script starts itself with this flag, so --help leaves it out.
    --settle-move) ONLY_SETTLE=yes ;;
    # The Debian package starts it with this one.
    --before-restart) ONLY_CHECK=yes FOR_PACKAGE=yes ;;
    --check) ONLY_CHECK=yes ;;
    --help | -h) usage && exit ;;
    -*) die "${1%%=*} is no flag, or takes no value; --help lists the flags" ;;
    *) die "a value stands without its flag; --help lists the flags" ;;
    esac
    shift
  done
  HAS_CHOICES=yes
  if [ "$BACKUP_DIR$PHONE $REMOTE_PAGE $SECRETS_ON_FAT" = " no no" ]; then HAS_CHOICES=no; fi
  if [ "$ONLY_CHECK" = yes ] && [ "$FROM$HAS_CHOICES $YES" != "no no" ]; then
    die "--check changes nothing, so it takes no other flag"
  fi
  find_mosquitto_file
  if [ -n "$FROM" ] && [ "$PHONE$REMOTE_PAGE" != no ]; then
    die "--from brings the site back as it was. Add --phone or --remote-page in a second run."
  fi
}

# take_value FLAG VALUE
take_value() {
  case $2 in
  '' | --*) die "$1 has no value; --help lists the flags" ;;
  *[[:cntrl:]]*) die "the value of $1 has a line break or another control character" ;;
  esac
  case $1 in
  --phone) PHONE=$2 ;;
  --backup-dir)
    BACKUP_DIR=$(absolute "$2")
    TYPED_BACKUP_DIR=$BACKUP_DIR
    ;;
  --from) FROM=$(absolute "$2") ;;
  esac
}

absolute() {
  case $1 in
  /*) realpath -ms "$1" ;;
  \~*) die "write the whole path in place of $1" ;;
  *) realpath -ms "$CALLED_IN/$1" ;;
  esac
}

ask_questions() {
  if [ -z "$BACKUP_DIR" ]; then
    ask "Folder for the daily backups? Only one on another disk survives this one." "$DEFAULT_BACKUP_DIR"
    while [ "${ANSWER#/}" = "$ANSWER" ]; do
      ask "Write a path that begins with /, or press Enter." "$DEFAULT_BACKUP_DIR"
    done
    take_value --backup-dir "$ANSWER"
  fi
  if [ "$REMOTE_PAGE $TLS" = "no yes" ] && confirm "May other machines open the web page, over TLS?"; then
    REMOTE_PAGE=yes
  fi
  while [ -z "$PHONE" ]; do
    ask "Send alerts to a phone? Answer ntfy (through the public server ntfy.sh), a URL, or no." no
    case $ANSWER in
    [Nn] | [Nn][Oo]) break ;;
    ntfy | *://*) take_value --phone "$ANSWER" ;;
    esac
  done
}
