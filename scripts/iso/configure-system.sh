# Runs inside the image's file system. Installs Quorate, and removes everything that identifies a host or the build.
set -eu

printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d
chmod 0755 /usr/sbin/policy-rc.d
# Without a list of arrays, mdadm starts all of them under any host name.
printf 'HOMEHOST <system>\nMAILADDR root\n' > /etc/mdadm/mdadm.conf
# By default, the initramfs gets AMD's microcode only if the build host has an AMD CPU.
echo AMD64UCODE_INITRAMFS=early >> /etc/default/amd64-microcode
dpkg --no-triggers --purge live-boot live-boot-initramfs-tools
dpkg --no-triggers --install /tmp/input/*.deb
dpkg --triggers-only --pending
rm /usr/sbin/policy-rc.d
if [ -e /tmp/input/quorate.sources ]; then install -m 0644 /tmp/input/quorate.sources /etc/apt/sources.list.d; fi
install -m 0644 /usr/share/grub/default/grub /etc/default/grub

# Quorate starts its own instances of these programs, or does not need them. NFS 4 works without rpcbind.
systemctl disable --quiet ceph-crash.service certbot.timer haproxy.service smartmontools.service
systemctl mask --quiet ipmievd.service rpcbind.service rpcbind.socket
systemctl enable --quiet quorated.service quorate-network.service systemd-networkd.service

# systemd-resolved would otherwise listen on the LAN.
mkdir -p /etc/systemd/resolved.conf.d
printf '[Resolve]\nLLMNR=no\nMulticastDNS=no\n' > /etc/systemd/resolved.conf.d/quorate.conf

echo quorate > /etc/hostname
printf '127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n' > /etc/hosts
ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
: > /etc/machine-id
rm -f /etc/nvme/hostid /etc/nvme/hostnqn /etc/ssh/ssh_host_*
rm -rf /tmp/input /etc/apt/apt.conf.d/00recommends /var/cache/debconf/*-old /var/lib/dpkg/*-old
find /var/log -type f -delete
