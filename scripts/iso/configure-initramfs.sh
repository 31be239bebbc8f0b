# Runs inside live-build's outer root directory, and builds the initramfs that boots the installer.
set -eu

# The initramfs must not start the host's arrays and volume groups.
rm /usr/share/initramfs-tools/hooks/mdadm /usr/share/initramfs-tools/hooks/lvm2 /usr/share/initramfs-tools/scripts/*/mdadm

# If its medium has not appeared yet, live-boot mounts every other file system in search of it, which replays journals.
mkdir -p /etc/initramfs-tools/scripts/init-premount
cat > /etc/initramfs-tools/scripts/init-premount/wait-for-medium << 'END'
#!/bin/sh
[ "$1" = prereqs ] || udevadm wait --timeout=120 /dev/disk/by-label/QUORATE_ISO || true
END
chmod 0755 /etc/initramfs-tools/scripts/init-premount/wait-for-medium
update-initramfs -u -k all
