# shellcheck shell=sh
# Paths, output, questions and safe writes. POSIX has no local variables, so a function either
# prefixes its own, or has a subshell as its body.

define_paths() {
  ETC=/etc/saguin
  CONFIG=$ETC/saguin.yaml
  DATA=/var/lib/saguin
  DEFAULT_BACKUP_DIR=/var/backups/saguin
  DROP_INS=/etc/systemd/system/saguin.service.d
  SERVICE_USER=saguin
  # While this drop-in of the Debian package exists, the service runs the executable from before its upgrade.
  KEPT_DROP_IN=$DROP_INS/zz-kept-version.conf
  KEPT=/usr/libexec/saguin/saguin
  WAITING_SCOPES=/usr/libexec/saguin/waiting-scopes.json
  # This file tells a site of the setup from one that was made by hand.
  MARK=$ETC/.made-by-setup
  # This one names the mosquitto.conf that a site came from.
  MOVED_MARK=$ETC/.moved-from
  MOSQUITTO_DROP_IN=/etc/systemd/system/mosquitto.service.d/saguin.conf
  CERTBOT_HOOK=/etc/letsencrypt/renewal-hooks/deploy/saguin-setup
}

say() { printf '%s\n' "$@"; }

warn() { printf 'saguin-setup: warning: %s\n' "$*" >&2; }

# Each argument is a line.
die() {
  printf 'saguin-setup: ' >&2
  printf '%s\n' "$@" >&2
  exit 1
}

# Keeps lines for the end of the final report.
note() { printf '%s\n' "$@" >>"$WORK/notes"; }

has() { command -v "$1" >/dev/null 2>&1; }

# A link counts even if its target is missing, since that may be on an unmounted disk.
exists() { [ -e "$1" ] || [ -L "$1" ]; }

# ask QUESTION DEFAULT sets ANSWER. Without a terminal it takes the default.
ask() {
  ANSWER=
  if [ -t 0 ]; then
    printf '%s [%s] ' "$1" "$2" >&2
    read -r ANSWER || die "the question got no answer"
  fi
  ANSWER=${ANSWER:-$2}
}

# confirm QUESTION succeeds after a yes. The default is no.
confirm() {
  while :; do
    ask "$1" no
    case $ANSWER in
    [Yy] | [Yy][Ee][Ss]) return 0 ;;
    [Nn] | [Nn][Oo]) return 1 ;;
    esac
    say "Answer yes or no." >&2
  done
}

# Runs a command with the service's user, groups and umask.
as_service_user() (
  cd /
  umask 027
  set -- env -i PATH="$PATH" HOME="$DATA" CACHE_DIRECTORY=/var/cache/saguin "$@"
  if has setpriv; then
    exec setpriv --reuid "$SERVICE_USER" --regid "$SERVICE_USER" --init-groups "$@"
  fi
  exec runuser -u "$SERVICE_USER" -- "$@"
)

# write_file PATH OWNER:GROUP MODE writes standard input. After a power cut the file is the old one or
# the new one. Only root may be able to write in its folder.
write_file() (
  umask 077
  new=$1.setup-new
  if rm -f "$new" && cat >"$new" && chown "$2" "$new" && chmod "$3" "$new" && sync "$new" &&
    mv -fT "$new" "$1"; then
    sync "${1%/*}"
  else
    rm -f "$new"
    die "cannot write $1"
  fi
)

# step NAME ARGUMENT... runs a step of src/cli/setup/steps.ts as root.
step() { "$SAGUIN" --setup-step "$@"; }

# fact NAME FILE prints the value of each line "NAME VALUE" that a step has printed into the file.
fact() { sed -n "s/^$1 //p" "$2"; }
