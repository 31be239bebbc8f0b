#!/bin/sh
# Runs in the chroot of make-disk.sh. Installs the packages in /tmp, configures the system and creates /boot/initrd.
set -eu
dpkg --install /tmp/*.deb
rm -f /tmp/*.deb /etc/hostname /etc/resolv.conf /var/lib/dbus/machine-id
: >/etc/machine-id
: >/etc/resolv.conf
: >/etc/apt/sources.list
echo '127.0.0.1 localhost' >/etc/hosts

# Every unit costs seconds of emulation.
systemctl --quiet mask haproxy.service nfs-server.service nfs-blkmap.service fsidd.service ldconfig.service \
  e2scrub_reap.service timers.target getty.target systemd-journal-catalog-update.service systemd-hwdb-update.service \
  modprobe@.service dev-mqueue.mount sys-kernel-tracing.mount sys-kernel-config.mount sys-fs-fuse-connections.mount \
  systemd-random-seed.service systemd-sysusers.service systemd-update-done.service systemd-user-sessions.service \
  systemd-udev-load-credentials.service systemd-remount-fs.service systemd-tmpfiles-setup-dev.service
# A drill that needs one of these services enables it.
systemctl --quiet disable smartmontools.service systemd-networkd.service systemd-resolved.service \
  systemd-timesyncd.service
rm -f /usr/lib/systemd/system/multi-user.target.wants/systemd-logind.service
find /usr/lib/systemd/system-generators -type f ! -name systemd-fstab-generator -delete
cd /etc/systemd
mkdir -p system.conf.d system/qemu-guest-agent.service.d system/quorate-agent.service.d
printf '%s\n' '[Manager]' DefaultTimeoutStartSec=600 DefaultDeviceTimeoutSec=600 >system.conf.d/slow.conf
# The guest agent would log every poll of a running command.
printf '%s\n' '[Service]' LogLevelMax=notice >system/qemu-guest-agent.service.d/quiet.conf
# The agent joins inside its unit, because a separate join command takes more than a minute under emulation.
printf '%s\n' '[Service]' EnvironmentFile=-/run/quorate-join ExecStart= \
  "$(grep ^ExecStart= /usr/lib/systemd/system/quorate-agent.service) \$JOIN" >system/quorate-agent.service.d/join.conf

mkdir -p /tmp/initrd/modules
cd /tmp/initrd
cp /usr/bin/busybox .
mv /usr/local/sbin/initrd-init.sh init
modprobe --set-version "$(ls /usr/lib/modules)" --show-depends --all \
  virtio_pci virtio_blk virtio_net virtio_console crc32c_generic ext4 |
  awk '$1 == "insmod" && !seen[$2]++ { print 100 + NR, $2 }' |
  while read -r order file; do xzcat "$file" >"modules/$order.ko"; done
find . | busybox cpio -o -H newc >/boot/initrd
rm -r /tmp/initrd
