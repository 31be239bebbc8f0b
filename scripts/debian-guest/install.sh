#!/bin/sh
# Installs the packages of the Debian guest into the directory `root`.
#
# Usage: install.sh SUITE MIRROR VARIANT
set -eu
suite=$1
mirror=$2

# The cloud kernel lacks e1000e. tiny-initramfs finds the root file system by UUID without starting udev.
kernel=linux-image-amd64,tiny-initramfs,kmod
system=systemd-sysv,udev,dbus,libpam-systemd,systemd-resolved,netplan.io,iproute2,iputils-ping,login,tpm2-tools
cloud=cloud-init,cloud-guest-utils,openssh-server,qemu-guest-agent,sudo
boot=grub-pc-bin,grub-efi-amd64-signed,shim-signed,e2fsprogs,fdisk,dosfstools,mtools
[ "$3" != workloads ] || system=$system,keepalived,docker.io,busybox-static

set -- --dpkgopt=force-unsafe-io
for path in /usr/share/doc /usr/share/locale /usr/share/man; do
  set -- "$@" --dpkgopt="path-exclude=$path/*"
done
for path in sound drivers/gpu drivers/media drivers/infiniband drivers/net/wireless drivers/staging drivers/iio; do
  set -- "$@" --dpkgopt="path-exclude=/lib/modules/*/kernel/$path/*"
done
mmdebstrap --mode=root --variant=minbase --include="$kernel,$system,$cloud,$boot" "$@" \
  "$suite" root "deb $mirror $suite main"
