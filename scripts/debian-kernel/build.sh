#!/bin/sh
# Builds `out/vmlinuz` and `out/initrd` from Debian's kernel and BusyBox packages, which are unpacked in `tree`.
set -eu
base=$PWD/tree
busybox=$base/bin/busybox
version=$(ls "$base/lib/modules")
modules=lib/modules/$version

mkdir -p out initrd/bin initrd/sbin "initrd/$modules"
cp "tree/boot/vmlinuz-$version" out/vmlinuz
cp "$busybox" initrd/bin
ln -s /bin/busybox initrd/sbin/modprobe
install -m 755 "$(dirname "$0")/init" initrd

# Copy the modules for 9p and for networking, with their dependencies.
wanted='9p|9pnet_virtio|virtio_pci|crc32c_generic|tun|veth|dummy|vxlan|wireguard|br_netfilter|nft_.*|nf_conntrack_(bridge|netlink)'
"$busybox" depmod -b "$base" "$version"
grep -E "^[^:]*/($wanted)\.ko:" "$base/$modules/modules.dep" | tr -d : | tr ' ' '\n' | sort -u |
  while read -r file; do cp "$base/$modules/$file" "initrd/$modules"; done
"$busybox" depmod -b initrd "$version"
cd initrd
find . | "$busybox" cpio -o -H newc >../out/initrd
