#!/bin/sh
# Runs once in the new Debian, under chroot, and makes it the tests' machine.
set -eu

# The kernel's command line names the machine.
rm -f /etc/hostname /etc/resolv.conf
echo '127.0.0.1 localhost gateway replacement' >/etc/hosts
: >/etc/fstab
useradd --create-home --shell /bin/bash pi
chmod 0700 /home/pi
echo 'pi ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/pi
mkdir /host

cd /etc/systemd
# Emulation on a busy host can exceed any of systemd's usual limits.
printf '%s\n' DefaultTimeoutStartSec=infinity >>system.conf

service() { # NAME LINE...
  name=$1
  shift
  printf '%s\n' '[Install]' WantedBy=multi-user.target '[Service]' "$@" >"system/$name.service"
  systemctl --quiet enable "$name.service"
}
service address Type=oneshot 'ExecStart=modprobe virtio_net' 'ExecStart=ip address add 10.0.2.15/24 dev eth0' \
  'ExecStart=ip link set eth0 up'
service phone 'ExecStart=socat TCP-LISTEN:8099,bind=127.0.0.1,fork,reuseaddr EXEC:/opt/guest/phone.sh'
service commands User=root WorkingDirectory=/root ExecStart=/opt/guest/commands.sh \
  "ExecStartPre=sh -c 'until [ -e /dev/virtio-ports/commands ]; do sleep 1; done'" \
  'ExecStartPre=modprobe 9pnet_virtio' 'ExecStartPre=mount -t 9p -o trans=virtio,ro,msize=512000 host /host' \
  '[Unit]' After=address.service
service terminal Restart=always 'ExecStart=agetty --autologin pi --local-line ttyS1 115200 vt220'
systemctl --quiet mask getty.target timers.target e2scrub_reap.service ldconfig.service
# Only the test of the move wants a broker on the port.
systemctl --quiet disable mosquitto.service
