#!/bin/sh
# The init process of the NFS server, which boots faster without systemd. The server keeps all default settings.
set -e
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t tmpfs tmpfs /run
modprobe nfsd
mkdir /run/rpc_pipefs /run/rpcbind
mount -t rpc_pipefs sunrpc /run/rpc_pipefs
mount -t nfsd nfsd /proc/fs/nfsd
rpcbind
rpc.statd
nfsdcld
exportfs -r
rpc.mountd
rpc.nfsd
# No client has locks to reclaim before the first export.
[ -d /etc/exports.d ] || echo Y >/proc/fs/lockd/nlm_end_grace
qemu-ga --path /dev/vport*p1
