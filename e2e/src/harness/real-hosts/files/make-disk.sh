#!/bin/sh
# Creates disk.raw, vmlinuz and initrd in DIR: the Debian system BASE with the given packages installed. The packages
# are installed natively in a chroot, which is many times faster than in an emulated host. Runs as root in its own mount
# namespace.
#
# Usage: make-disk.sh DIR BASE PACKAGE...
set -eu
files=$(dirname "$0")
mkdir "$1"
cd "$1"
base=$2
shift 2

mkdir changes root
mount -t tmpfs tmpfs changes
mkdir changes/upper changes/work
mount -t overlay -o "lowerdir=$base,upperdir=changes/upper,workdir=changes/work" overlay root
cp "$@" root/tmp
install "$files/initrd-init.sh" "$files/nfs-server.sh" "$files/guest-shell.sh" root/usr/local/sbin
LC_ALL=C PATH=/usr/sbin:/usr/bin chroot root sh -s <"$files/configure.sh"
mv root/boot/vmlinuz-* vmlinuz
mv root/boot/initrd initrd
mke2fs -q -t ext4 -d root disk.raw 16G
