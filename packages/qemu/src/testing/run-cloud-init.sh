#!/bin/sh
# Runs all stages of a guest's cloud-init on a seed, as one boot would, but in a chroot instead of a VM. The caller must
# provide new mount, PID, UTS and network namespaces.
#
# Usage: run-cloud-init.sh IMAGE_ROOT GUEST_DIR MAC
# GUEST_DIR contains the seed's files in "seed". The guest's changes to the image accumulate in "disk".
set -eu
[ $$ = 1 ] || { echo 'This script must run in its own namespaces.' >&2; exit 1; }
cd "$2"
mkdir -p disk work root
mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/disk,workdir=$2/work" root
mkdir -p root/proc root/sys root/dev root/run root/tmp root/mnt
mount -t proc proc root/proc
mount -t sysfs -o ro sysfs root/sys
for dir in dev run tmp; do mount -t tmpfs tmpfs "root/$dir"; done
for device in null zero urandom; do cp -a "/dev/$device" root/dev/; done
ip link add eth0 address "$3" type veth peer name peer0

# The seed must look like a disk. cloud-init would read a seed directory only once for each instance ID.
mount -t tmpfs /dev/vdb root/mnt
cp seed/* root/mnt/
touch root/dev/vdb
mkdir root/run/bin
printf '#!/bin/sh\ncase "$*" in *vfat* | *cidata*) echo /dev/vdb ;; esac\n' >root/run/bin/blkid
for command in systemctl service udevadm netplan; do printf '#!/bin/sh\n' >"root/run/bin/$command"; done
chmod +x root/run/bin/*
cat >root/etc/cloud/cloud.cfg.d/99-chroot.cfg <<'END'
datasource_list: [NoCloud]
growpart: {mode: "off"}
resize_rootfs: false
locale: false
grub_dpkg: {enabled: false}
ssh_genkeytypes: [ed25519]
system_info: {network: {renderers: [netplan]}}
END

for stage in 'init --local' init 'modules --mode=config' 'modules --mode=final'; do
  env -i PATH=/run/bin:/usr/sbin:/usr/bin chroot root sh -c "cloud-init $stage" || true
done
cp root/run/cloud-init/status.json .
