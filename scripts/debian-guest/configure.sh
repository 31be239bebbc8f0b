#!/bin/sh
# Configures the Debian guest. Runs inside the guest's root directory.
set -eu

# Remove the identity of the image and everything that was copied from the build host.
rm -f /etc/ssh/ssh_host_* /var/lib/dbus/machine-id /etc/apt/sources.list
: >/etc/machine-id
echo localhost >/etc/hostname
echo '127.0.0.1 localhost' >/etc/hosts
ln -sf ../run/systemd/resolve/resolv.conf /etc/resolv.conf
systemctl --quiet enable systemd-networkd

# On an overloaded host, systemd would give up on devices and services after 90 seconds.
printf 'DefaultTimeoutStartSec=600\nDefaultDeviceTimeoutSec=600\n' >>/etc/systemd/system.conf
sed -i 's/^LOGIN_TIMEOUT.*/LOGIN_TIMEOUT 600/' /etc/login.defs

# The remaining settings only shorten the boot and logins under emulation.
systemctl --quiet mask ldconfig e2scrub_reap e2scrub_all.timer apt-daily.timer apt-daily-upgrade.timer fstrim.timer \
  dpkg-db-backup.timer getty-static getty@tty1 systemd-pstore systemd-binfmt proc-sys-fs-binfmt_misc.automount \
  dev-hugepages.mount dev-mqueue.mount sys-kernel-debug.mount sys-kernel-tracing.mount sys-kernel-config.mount \
  sys-fs-fuse-connections.mount modprobe@drm modprobe@fuse modprobe@configfs modprobe@loop modprobe@dm_mod \
  modprobe@efi_pstore systemd-sysusers systemd-firstboot systemd-repart systemd-journal-catalog-update \
  systemd-update-utmp systemd-update-utmp-runlevel systemd-pcrphase systemd-pcrphase-sysinit \
  systemd-tmpfiles-clean.timer systemd-hwdb-update
# Without pam_systemd, a login does not start a service manager for the user.
sed -i '/pam_systemd/d' /etc/pam.d/common-session
sed -i '/pam_motd/d' /etc/pam.d/sshd
echo 'Defaults !fqdn' >>/etc/sudoers

# cloud-init imports every listed module at every boot, so list only those that the tests use.
cat >/etc/cloud/cloud.cfg.d/90-emulation.cfg <<'END'
ssh_genkeytypes: [ed25519]
cloud_init_modules:
  [bootcmd, write-files, growpart, resizefs, set_hostname, update_hostname, update_etc_hosts, users-groups, ssh]
cloud_config_modules: [set-passwords, runcmd]
cloud_final_modules:
  [scripts-vendor, scripts-per-once, scripts-per-boot, scripts-per-instance, scripts-user, power-state-change]
END

cat >/etc/systemd/system/cloud-init-stages.service <<'END'
[Unit]
DefaultDependencies=no
[Service]
RuntimeDirectory=cloud-init-stages
RuntimeDirectoryPreserve=yes
ExecStartPre=mkfifo /run/cloud-init-stages/request /run/cloud-init-stages/response
ExecStart=python3 /usr/local/lib/cloud-init-stages.py
RemainAfterExit=yes
KillMode=process
StandardOutput=journal+console
END
for stage in 'init-local:init --local' 'init:init' 'config:modules --mode=config' 'final:modules --mode=final'; do
  mkdir -p "/etc/systemd/system/cloud-${stage%:*}.service.d"
  cat >"/etc/systemd/system/cloud-${stage%:*}.service.d/stages.conf" <<END
[Unit]
Wants=cloud-init-stages.service
After=cloud-init-stages.service
[Service]
ExecStart=
ExecStart=sh -c 'cd /run/cloud-init-stages; echo ${stage#*:} >request; grep -qx 0 response'
END
done

# Keep only the kernel modules that the tests need. The image is a third smaller, and udev loads no other drivers.
kernel=$(ls /lib/modules)
boot_modules='virtio_pci virtio_blk virtio_scsi ahci ata_piix sd_mod crc32c_generic ext4'
devices='virtio_net virtio_rng virtio_balloon virtio_console e1000e e1000 vmxnet3 sr_mod button evdev'
recovery='pvpanic_mmio pvpanic_pci i6300esb'
file_systems='vfat nls_ascii nls_cp437 isofs efivarfs autofs4'
networking='bridge 8021q veth tun sch_tbf sch_ingress cls_u32 act_police'
if command -v dockerd >/dev/null; then
  # The socket starts Docker when a test needs it.
  systemctl --quiet disable docker.service containerd.service
  file_systems="$file_systems overlay"
  networking="$networking br_netfilter nf_conntrack_netlink xfrm_user nf_tables nft_compat nft_chain_nat"
  networking="$networking xt_nat xt_tcpudp xt_conntrack xt_addrtype xt_MASQUERADE"
fi
modprobe --set-version="$kernel" --show-depends --all $boot_modules $devices $recovery $file_systems $networking |
  awk '$1 == "insmod" { print $2 }' >/tmp/needed
find "/lib/modules/$kernel" -name '*.ko' | grep -vxFf /tmp/needed | xargs rm
depmod "$kernel"
mktirfs --auto-modules=no --microcode=no --include-modules="$(echo "$boot_modules" | tr ' ' ,)" \
  -o /boot/initrd "$kernel"
