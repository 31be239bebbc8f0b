#!/bin/sh
# Installs the Debian packages of the image with live-build, in the current directory. The result contains nothing of
# Quorate. Runs as root in its own mount namespace.
#
# Usage: base.sh SUITE MIRROR SECURITY_MIRROR PACKAGE...
#
# SECURITY_MIRROR can be empty.
set -eu
suite=$1
mirror=$2
security_mirror=$3
shift 3
areas='main non-free-firmware'

# The installed system uses live-build's default, which is Debian's public archive. live-build itself must not get that
# address for the image, because it would contact it, and the build host may reach only its own mirror.
mkdir defaults
(cd defaults && lb config --ignore-system-defaults --distribution "$suite")
archive=$(. defaults/config/bootstrap && echo "$LB_MIRROR_BINARY")
security_archive=$(. defaults/config/bootstrap && echo "$LB_MIRROR_BINARY_SECURITY")
rm -r defaults
printf "deb %s %s $areas\n" "$archive" "$suite" "$archive" "$suite-updates" "$security_archive" "$suite-security" > sources.list
: "${security_mirror:=$security_archive}"

lb config --ignore-system-defaults --distribution "$suite" --architecture amd64 --archive-areas "$areas" \
  --mirror-bootstrap "$mirror" --mirror-binary "$mirror" --debootstrap-options --variant=minbase \
  --mirror-chroot-security "$security_mirror" --mirror-binary-security "$security_mirror" \
  --apt-indices false --apt-recommends false --apt-source-archives false --cache false \
  --firmware-chroot false --firmware-binary false --initsystem none --memtest none \
  --bootloaders 'grub-pc grub-efi' --uefi-secure-boot enable --checksums sha256 \
  --chroot-squashfs-compression-type zstd --chroot-squashfs-compression-level 9 \
  --image-name quorate --iso-volume QUORATE_ISO --iso-application Quorate --iso-publisher Quorate
printf '%s\n' live-boot "$@" > config/package-lists/live.list.chroot
# Without its compiled files, Python would start slowly in services whose sandbox cannot write them again.
rm config/hooks/normal/*-remove-python-pyc.hook.chroot
echo 'DPkg::Options { "--force-unsafe-io"; };' > config/apt/apt.conf
lb bootstrap
# assemble.sh builds the initramfs again, so live-build can skip its own update.
touch chroot/initrd.img_has_already_been_regenerated
lb chroot
