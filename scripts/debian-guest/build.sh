#!/bin/sh
# Builds disk.qcow2 in the current directory: a Debian system that is configured like Debian's cloud images, with
# cloud-init, netplan, systemd-networkd, sshd and the QEMU guest agent, and without users or host keys. The disk boots
# with BIOS, UEFI and Secure Boot, on virtio and on SATA. Runs as root in its own mount namespace.
#
# Usage: build.sh SUITE MIRROR [workloads]
#
# The variant "workloads" adds keepalived and Docker. It is a separate image, because they would double the size of a
# disk that other drills copy many times.
set -eu
scripts=$(dirname "$0")
uuid=$(cat /proc/sys/kernel/random/uuid)

sh "$scripts/install.sh" "$1" "$2" "${3-}"
cp "$scripts/cloud-init-stages.py" root/usr/local/lib
mount -t proc proc root/proc
LC_ALL=C chroot root sh -s <"$scripts/configure.sh"
LC_ALL=C chroot root sh -s "$uuid" <"$scripts/make-disk.sh"
umount root/proc
mv root/build build
# The drill hashes, converts and copies the disk many times, so remove large files that the guest never reads.
rm -rf root/usr/lib/grub root/usr/lib/udev/hwdb.* root/usr/lib/*/perl root/usr/share/perl root/usr/share/i18n
mke2fs -q -t ext4 -U "$uuid" -d root -E offset=$((32 * 1024 * 1024)) build/disk.raw 2000M
qemu-img convert -f raw -O qcow2 build/disk.raw disk.qcow2
