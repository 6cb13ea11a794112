# shellcheck shell=sh
# Installs and upgrades the executable, the user, the unit and this script. They get the paths of the
# Debian package, so that the package can take them over.

# Sets SAGUIN to an executable of this script's version, and INSTALL to first, upgrade or none.
plan_program() {
  ARCHIVE=${SCRIPT%/*} ARCHIVE_MARK=/usr/share/saguin/from-archive INSTALL=none SAGUIN=$EXECUTABLE
  if [ ! -f "$ARCHIVE/saguin" ] || [ ! -f "$ARCHIVE/saguin.service" ] || [ ! -f "$ARCHIVE/cgroup.sh" ]; then
    ARCHIVE='' SAGUIN=/usr/bin/saguin
    if [ ! -x $SAGUIN ] || [ -z "$UNIT_FILE" ]; then
      die "saguin is not installed. Unpack the whole archive, and run the saguin-setup that is in it."
    fi
  elif ! cmp -s "$ARCHIVE/saguin" "$EXECUTABLE"; then
    INSTALL=first
    if [ -e "$EXECUTABLE" ] && [ "$ONLY_CHECK" = no ]; then plan_upgrade; fi
    stage_executable
  fi
  program_version=$(version_of "$SAGUIN")
  [ "$program_version" = "$VERSION" ] ||
    die "this script is of version $VERSION, but saguin of $program_version. Use the script of that version."
}

plan_upgrade() {
  INSTALL=upgrade
  if [ -L "$EXECUTABLE" ] || ! say "$EXECUTABLE" | grep -qE '^/(usr|opt|bin)/'; then
    die "the service starts $EXECUTABLE, which is a link or lies outside /usr and /opt, so nothing was changed." \
      "Upgrade it in the way that it was installed."
  fi
  OLD_VERSION=$(version_of "$EXECUTABLE")
  if is_packaged "$EXECUTABLE"; then
    die "$EXECUTABLE ($OLD_VERSION) belongs to the Debian package, so nothing was changed." \
      "Upgrade it with \"sudo apt install ./saguin_VERSION_ARCH.deb\", and use its own \"sudo saguin-setup\"."
  fi
  # With a tilde, a pre-release sorts before its release.
  say "$OLD_VERSION" "$VERSION" | sed 's/-/~/' | sort -CV ||
    die "saguin $OLD_VERSION is installed, and this archive has the older $VERSION, so nothing was changed." \
      "An older broker may not open the data. reference/setup.md of the manual says how to go back."
}

is_packaged() { has dpkg-query && dpkg-query --search "$(readlink -f "$1")" >/dev/null 2>&1; }

version_of() (
  line=$("$1" --version) ||
    die "$1 does not run here. This machine needs an archive for $(uname -m), perhaps the portable one."
  say "$line" | cut -d ' ' -f 2
)

# The download may be where the service cannot look, or on a disk from which no program may run.
stage_executable() {
  say "Preparing saguin $VERSION. On a slow machine this takes some minutes." >&2
  install -D -m 755 "$ARCHIVE/saguin" "$STAGE/saguin" || die "cannot copy the executable to $STAGE"
  SAGUIN=$STAGE/saguin
  export SAGUIN_CACHE="$STAGE/cache"
}

install_program() {
  prepare_executable
  # The broker of a site in use serves until its restart, and must not be left with half of the changes.
  if [ "$SITE" != new ]; then begin_uninterrupted; fi
  if [ -z "$UNIT_FILE" ] && ! is_packaged "$EXECUTABLE"; then
    mkdir -p "${ARCHIVE_MARK%/*}"
    say "saguin-setup has installed the executable and the unit." | write_file $ARCHIVE_MARK root:root 644
    # A removed package may be too old to know that mark.
    program_purge=/var/lib/dpkg/info/saguin.postrm
    if [ -e $program_purge ] && ! grep -q from-archive $program_purge; then
      note "Never purge the removed Debian package saguin, since that would delete this site's data."
    fi
  fi
  if [ "$INSTALL" != none ]; then install_executable; fi
  if is_kept; then leave_kept; fi
  if [ "$IS_UNPACKED" = no ]; then unpack_in_old_place; fi
  if [ -z "$UNIT_FILE" ] || [ "$SITE" = new ]; then make_user_and_folders; fi
  if is_archives_own; then
    install_copy "$SCRIPT" /usr/sbin/saguin-setup 755
    install_copy "$ARCHIVE/cgroup.sh" /usr/share/saguin/cgroup.sh 644
    # A unit that somebody has put there by hand stays.
    [ ! -e $ARCHIVE_MARK ] || install_copy "$ARCHIVE/saguin.service" /usr/lib/systemd/system/saguin.service 644
  fi
  program_found=$(command -v saguin) || return 0
  cmp -s "$program_found" "$EXECUTABLE" ||
    note "The command saguin is $program_found, which differs from the service's $EXECUTABLE."
}

# Succeeds if the script, the unit and /usr/lib/saguin are this run's to install.
is_archives_own() { [ -n "$ARCHIVE" ] && [ "$EXECUTABLE" = /usr/bin/saguin ] && ! is_packaged "$EXECUTABLE"; }

# Does the slow part of the installation. A running broker keeps its own files, and a full disk stops none.
prepare_executable() {
  if [ "$INSTALL" != none ]; then
    say "Installing saguin $VERSION as $EXECUTABLE."
    NEW_EXECUTABLE=$EXECUTABLE.new
    write_file "$NEW_EXECUTABLE" root:root 755 <"$SAGUIN"
    unset SAGUIN_CACHE
    rm -rf "$STAGE"
  fi
  IS_UNPACKED=yes
  is_archives_own || is_kept || return 0
  # A start succeeds even if the compiled code has found no room.
  if ! unpack "${NEW_EXECUTABLE:-$EXECUTABLE}" 2>"$WORK/unpacking" || grep -q 'did not fill' "$WORK/unpacking"; then
    IS_UNPACKED=no
  fi
}

# The portable file unpacks for all users here, as it does in the package. Each version has its own folders.
unpack() { SAGUIN_CACHE=/usr/lib/saguin "$1" --version >/dev/null; }

# The disk may have room for only one version, whose files a running broker still needs.
unpack_in_old_place() {
  if [ "$INSTALL" != none ] || [ -d "${KEPT%/*}" ]; then
    if [ -n "$UNIT_FILE" ]; then systemctl stop saguin.service; fi
    rm -rf /usr/lib/saguin
  fi
  unpack "$EXECUTABLE" || warn "nothing is unpacked in /usr/lib/saguin; the service unpacks into its own cache"
}

install_executable() {
  if [ "$INSTALL" = upgrade ] && [ "$SITE" != new ]; then
    set -- "$EXECUTABLE"
    if is_archives_own; then
      set -- "$@" /usr/sbin/saguin-setup /usr/share/saguin/cgroup.sh
      [ ! -e $ARCHIVE_MARK ] || set -- "$@" /usr/lib/systemd/system/saguin.service
    fi
    keep_previous "$@"
  fi
  mv -fT "$NEW_EXECUTABLE" "$EXECUTABLE"
  sync "${EXECUTABLE%/*}"
  SAGUIN=$EXECUTABLE RESTART=yes
}

# install_copy FROM TO MODE
install_copy() {
  if cmp -s "$1" "$2"; then return 0; fi
  mkdir -p "${2%/*}"
  write_file "$2" root:root "$3" <"$1"
}

make_user_and_folders() {
  getent group "$SERVICE_USER" >/dev/null || groupadd --system "$SERVICE_USER"
  getent passwd "$SERVICE_USER" >/dev/null || useradd --system --gid "$SERVICE_USER" --no-create-home \
    --home-dir "$DATA" --shell /usr/sbin/nologin "$SERVICE_USER"
  [ "$SITE" = new ] || return 0
  install -d -o "$SERVICE_USER" -g "$SERVICE_USER" -m 750 "$DATA"
  # What root makes there belongs to the service's group.
  install -d -o root -g "$SERVICE_USER" -m 2755 "$ETC"
}
