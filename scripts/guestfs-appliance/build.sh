#!/bin/sh
# Builds the directory `appliance` in the current directory: the libguestfs appliance, as supermin builds it on a node.
# The packages are installed into a temporary root, because they include a kernel. Runs as root in its own mount namespace.
#
# Usage: build.sh SUITE MIRROR
set -eu
suite=$1
mirror=$2

set -- --dpkgopt=force-unsafe-io
for path in /usr/share/doc /usr/share/locale /usr/share/man; do
  set -- "$@" --dpkgopt="path-exclude=$path/*"
done
for path in sound drivers/gpu drivers/media drivers/infiniband drivers/net drivers/staging drivers/iio; do
  set -- "$@" --dpkgopt="path-exclude=/lib/modules/*/kernel/$path/*"
done
# Only the drill needs libguestfs-xfs, to create a file system. tiny-initramfs avoids building a large initramfs.
mmdebstrap --mode=root --variant=minbase --include=libguestfs0,libguestfs-xfs,linux-image-amd64,tiny-initramfs "$@" \
  "$suite" root "deb $mirror $suite main"
mount -t proc proc root/proc
LC_ALL=C chroot root supermin --build --copy-kernel --format ext2 --host-cpu x86_64 \
  /usr/lib/x86_64-linux-gnu/guestfs/supermin.d -o /appliance
umount root/proc
mv root/appliance appliance
