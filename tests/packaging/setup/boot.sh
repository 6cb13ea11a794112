#!/bin/sh
# boot.sh PLACE FOLDER...: makes a root in memory at PLACE/root, and keeps it until standard input ends.
# It has this machine's programs below an overlay, the FOLDERs read-only, and nothing else of it.
set -eu
[ $$ -eq 1 ] || { echo "boot.sh: runs only in namespaces of its own" >&2 && exit 1; }
umask 022
here=$(dirname "$0") place=$1
shift
mount -t tmpfs -o mode=755 tmpfs "$place"
mkdir "$place/root" "$place/upper" "$place/work"
mount --bind "$place/root" "$place/root"
cd "$place/root"
mkdir -p usr etc/systemd/system etc/ssl dev/pts proc root home mnt media run/systemd/system run/units \
  var/backups var/cache var/log var/lib/dpkg/info var/lib/dpkg/updates
mkdir -m 1777 tmp var/tmp
mount -t overlay -o "lowerdir=/usr,upperdir=$place/upper,workdir=$place/work" overlay usr
rm -rf usr/bin/saguin usr/local/bin/saguin usr/sbin/saguin-setup usr/lib/saguin usr/share/saguin \
  usr/lib/systemd/system/saguin.service usr/sbin/policy-rc.d
for name in bin sbin lib lib64; do ln -s usr/$name $name; done
for name in alternatives ld.so.cache login.defs ssl/openssl.cnf; do cp -a /etc/$name etc/$name; done
for name in null zero full random urandom; do touch dev/$name && mount --bind /dev/$name dev/$name; done
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
ln -s /proc/self/fd/0 dev/stdin
mount -t proc proc proc
printf 'root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n' >etc/passwd
printf 'root:x:0:\nnogroup:x:65534:\n' >etc/group
echo '127.0.0.1 localhost gateway' >etc/hosts
touch etc/fstab var/lib/dpkg/status
install "$here/systemctl.sh" usr/bin/systemctl
printf '#!/bin/sh\ntail -n 20 /run/units/saguin.log\n' >usr/bin/journalctl
chmod 755 usr/bin/journalctl
for folder; do mkdir -p ".$folder" && mount --bind -o ro "$folder" ".$folder"; done
mkdir compiled && mount --bind "$COMPILED" compiled
hostname gateway
ip link set lo up
ip link add eth0 type veth peer name switch
ip address add 192.0.2.7/24 dev eth0
ip link set switch up
ip link set eth0 up
echo up
# While this shell waits, it also reaps the services that end.
cat >/dev/null
