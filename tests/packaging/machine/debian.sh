#!/bin/sh
# debian.sh FOLDER: unpacks a small Debian with systemd and a kernel there. It takes root.
set -eu
root=$1

# The cloud kernel has no USB, so this is the usual one without most of its drivers.
modules='/lib/modules/*/kernel'
set -- "path-exclude=$modules/drivers/*" "path-exclude=$modules/sound/*" \
  'path-exclude=/usr/share/doc/*' 'path-exclude=/usr/share/locale/*' 'path-include=/usr/share/doc/saguin*'
for kept in 'virtio/*' '*/virtio*' 'usb/*' 'scsi/s*' 'net/net_failover*' 'block/loop*'; do
  set -- "$@" "path-include=$modules/drivers/$kept"
done
system=systemd,systemd-sysv,udev,dbus,adduser,mount,kmod,tiny-initramfs,linux-image-amd64,iproute2,procps
tools=openssl,sudo,curl,mosquitto,mosquitto-clients,socat,xz-utils,e2fsprogs,dosfstools,exfatprogs,ntfs-3g

mmdebstrap --quiet --mode=unshare --variant=apt --include="$system,$tools" \
  --dpkgopt="$(printf '%s\n' "$@")" bookworm "$root"
# shellcheck disable=SC2016 # The inner shell expands it.
unshare --mount chroot "$root" sh -c 'mount -t proc proc /proc && mktirfs -o /boot/initrd -m no -M no \
  --include-modules=virtio_pci,virtio_blk,ext4,crc32c_generic $(ls /lib/modules)'
