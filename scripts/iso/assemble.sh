#!/bin/sh
# Turns a copy of the result of base.sh, in the current directory, into quorate-amd64.hybrid.iso. The directory `input`
# has Quorate's packages, and optionally the apt source of its repository. Runs as root in its own mount namespace.
#
# The image's file system is exactly the system that the installer copies. Only the image's initramfs has live-boot.
set -eu
scripts=$(dirname "$0")

# Runs a script in a root directory. mdadm's hook finds no partitions, so it records no array of the build host.
run_in() {
  unshare --mount sh -ec 'mount -t proc proc "$1/proc"; mount --bind /dev/null "$1/proc/partitions"
    exec chroot "$1" env -i PATH=/usr/sbin:/usr/bin LC_ALL=C DEBIAN_FRONTEND=noninteractive sh -c "$2"' sh "$1" "$(cat "$2")"
}

# Without its cache, live-build creates two copies of the system. chroot/chroot becomes the file system, and chroot
# provides the kernel and the initramfs.
rm -rf cache
lb binary_chroot
cp -r input chroot/chroot/tmp/input
cp sources.list chroot/chroot/etc/apt/sources.list
run_in chroot/chroot "$scripts/configure-system.sh"
run_in chroot "$scripts/configure-initramfs.sh"
dpkg-query --admindir=chroot/chroot/var/lib/dpkg --show | tee chroot.packages.install > chroot.packages.live

mkdir -p config/bootloaders/grub-pc
cp "$scripts/grub.cfg" config/bootloaders/grub-pc
# GRUB's search for an installed system would try to load the listed drivers, and print an error for each under Secure Boot.
echo ': > boot/grub/x86_64-efi/fs.lst' > config/hooks/normal/quorate.hook.binary
lb binary
