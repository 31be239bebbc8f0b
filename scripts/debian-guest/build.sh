#!/bin/sh
# Builds disk.qcow2 in the current directory: a Debian system that is configured like Debian's cloud images, with
# cloud-init, netplan, systemd-networkd and sshd, and without users or host keys. Runs as root in its own mount namespace.
#
# Usage: build.sh SUITE MIRROR
set -eu
suite=$1
mirror=$2

system=linux-image-cloud-amd64,systemd-sysv,udev,dbus,libpam-systemd,systemd-resolved,netplan.io,iproute2,kmod,zstd,login
cloud=cloud-init,cloud-guest-utils,openssh-server,sudo
disk_tools=e2fsprogs,fdisk,mtools,syslinux,syslinux-common
mmdebstrap --mode=root --variant=minbase --include="$system,$cloud,$disk_tools" \
  --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
  "$suite" root "deb $mirror $suite main"

# Remove the identity of the image and everything that was copied from the build host.
rm -f root/etc/ssh/ssh_host_* root/var/lib/dbus/machine-id root/etc/apt/sources.list
: >root/etc/machine-id
echo localhost >root/etc/hostname
echo '127.0.0.1 localhost' >root/etc/hosts
ln -sf ../run/systemd/resolve/resolv.conf root/etc/resolv.conf

echo '/dev/vda2 / ext4 defaults 0 0' >root/etc/fstab
chroot root systemctl --quiet enable systemd-networkd
# The image has no locales.
echo 'locale: false' >root/etc/cloud/cloud.cfg.d/90-locale.cfg
# These settings only shorten the boot under emulation.
chroot root systemctl --quiet mask ldconfig e2scrub_reap apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer
echo 'ssh_genkeytypes: [ed25519]' >root/etc/cloud/cloud.cfg.d/90-emulation.cfg
# On an overloaded host, systemd would give up on devices and services after 90 seconds.
printf 'DefaultTimeoutStartSec=600\nDefaultDeviceTimeoutSec=600\n' >>root/etc/systemd/system.conf
sed -i 's/^LOGIN_TIMEOUT.*/LOGIN_TIMEOUT 600/' root/etc/login.defs

# Partition 1 holds SYSLINUX and the kernel. Partition 2 is the root file system, and is last so that it can grow.
mkdir root/build
cat >root/build/syslinux.cfg <<'END'
DEFAULT linux
LABEL linux
KERNEL vmlinuz
INITRD initrd
APPEND root=/dev/vda2 console=ttyS0 quiet no_timer_check cryptomgr.notests mitigations=off
END
mount -t proc proc root/proc
MTOOLS_SKIP_CHECK=1 chroot root sh -eu <<'END'
cd /build
truncate --size=2G disk.raw
printf 'start=1MiB, size=127MiB, type=e, bootable\nstart=128MiB, type=83\n' | sfdisk --quiet disk.raw
dd if=/usr/lib/syslinux/mbr/mbr.bin of=disk.raw conv=notrunc status=none
cp /boot/vmlinuz-* vmlinuz
cp /boot/initrd.img-* initrd
mformat -i disk.raw@@1M -T 260096 -h 64 -s 32 -H 2048 ::
mcopy -i disk.raw@@1M vmlinuz initrd syslinux.cfg ::
syslinux --install --offset 1048576 disk.raw
END
umount root/proc
mv root/build build
mke2fs -q -t ext4 -d root -E offset=134217728 build/disk.raw 1920M
qemu-img convert -f raw -O qcow2 build/disk.raw disk.qcow2
