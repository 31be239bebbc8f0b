#!/bin/sh
# Writes the partition table and the boot loaders to /build/disk.raw. Runs inside the guest's root directory.
#
# Usage: make-disk.sh ROOT_UUID
set -eu
uuid=$1
mkdir -p /build /boot/grub
cd /build

# The options after "quiet" only shorten the boot under emulation.
options='console=ttyS0 quiet no_timer_check cryptomgr.notests mitigations=off norandmaps no5lvl init_on_alloc=0 audit=0'
options="$options initcall_blacklist=tracer_init_tracefs,trace_eval_init,ftrace_check_for_weak_functions"
echo "UUID=$uuid / ext4 defaults 0 0" >/etc/fstab
cat >/boot/grub/grub.cfg <<END
linux $(ls /boot/vmlinuz-*) root=UUID=$uuid rootfstype=ext4 rw $options
initrd /boot/initrd
boot
END
printf 'search --no-floppy --fs-uuid --set=root %s\nset prefix=($root)/boot/grub\n' "$uuid" >find-root.cfg

# The root file system is last, so that it can grow.
truncate --size=2G disk.raw
sfdisk --quiet disk.raw <<'END'
label: gpt
start=1MiB, size=1MiB, type="BIOS boot"
start=2MiB, size=30MiB, type="EFI System"
start=32MiB, size=2000MiB, type="Linux filesystem"
END

# BIOS. grub-install needs a block device, so this sets the two sector numbers that it would set: boot.img loads sector
# 2048 (offset 0x5c), and that first sector of core.img loads the rest from sector 2049 (offset 0x1f4).
write_at() { dd of=disk.raw bs=64K seek="$1" oflag=seek_bytes conv=notrunc status=none; }
grub-mkimage --format=i386-pc --config=find-root.cfg --prefix=/boot/grub --output=core.img \
  biosdisk part_gpt ext2 search normal linux
head -c 440 /usr/lib/grub/i386-pc/boot.img | write_at 0
write_at $((2048 * 512)) <core.img
printf '\000\010' | write_at $((0x5c))
printf '\001\010' | write_at $((2048 * 512 + 0x1f4))

# UEFI. Debian's signed shim and GRUB also boot with Secure Boot.
mkdir -p EFI/BOOT EFI/debian
cp /usr/lib/shim/shimx64.efi.signed EFI/BOOT/BOOTX64.EFI
cp /usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed EFI/BOOT/grubx64.efi
{ cat find-root.cfg && echo 'configfile $prefix/grub.cfg'; } >EFI/debian/grub.cfg
mkfs.vfat -C esp.raw $((30 * 1024)) >/dev/null
mcopy -s -i esp.raw EFI ::
write_at 2M <esp.raw
