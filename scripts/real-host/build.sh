#!/bin/sh
# Builds the directory `real-host`: the root file system of a Debian 13 server with Debian's generic kernel, systemd and
# everything that a node or an NFS server needs, except Quorate. Runs as root in its own mount namespace.
#
# Usage: build.sh SUITE MIRROR
set -eu
suite=$1
mirror=$2

# tiny-initramfs only satisfies the kernel package's dependency. The harness creates its own initrd from BusyBox.
system=libatomic1,linux-image-amd64,tiny-initramfs,busybox-static,kmod,systemd-sysv,udev,dbus,e2fsprogs,procps
harness=qemu-guest-agent,socat,strace,nfs-kernel-server
# "quorated node enable" would install these packages, but the hosts cannot reach a mirror.
node=qemu-system-x86,qemu-utils,ovmf,swtpm,xz-utils,zstd,restic
network=conntrack,dnsmasq-base,haproxy,iproute2,nftables,iputils-ping,wireguard-tools
# The host service manages disks and the network with these packages. systemd-networkd is part of systemd.
management=mdadm,smartmontools,xfsprogs,fdisk,systemd-resolved,systemd-timesyncd

set -- --dpkgopt=force-unsafe-io
for path in /usr/share/doc /usr/share/locale /usr/share/man; do
  set -- "$@" --dpkgopt="path-exclude=$path/*"
done
for path in sound drivers/gpu drivers/media drivers/net/wireless drivers/staging drivers/iio; do
  set -- "$@" --dpkgopt="path-exclude=/usr/lib/modules/*/kernel/$path/*"
done
mmdebstrap --mode=root --variant=minbase --include="$system,$harness,$node,$network,$management" "$@" \
  "$suite" real-host "deb $mirror $suite main"
