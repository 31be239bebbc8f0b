#!/busybox sh
# The first process of an emulated host. Configures the first NIC, mounts the first disk, and starts `host_init`. The
# variables come from the kernel command line. Debian's initrd would spend many seconds of emulation on udev.
set -e
/busybox mkdir -p /dev /proc /root
/busybox mount -t proc proc /proc
mount -t devtmpfs dev /dev
for module in /modules/*; do insmod "$module" || true; done
ip link set lo up
ip link set eth0 up
ip address add "$host_address/24" dev eth0
ip route add default dev eth0
mount -t ext4 -o noinit_itable /dev/vda /root
echo "$host_name" >/root/etc/hostname
hostname "$host_name"
mount -o move /dev /root/dev
exec switch_root /root "$host_init"
