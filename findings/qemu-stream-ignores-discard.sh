#!/usr/bin/env bash
# QEMU ignores a guest's discard requests while a `block-stream` job runs on the disk, although the disk was opened with
# `discard=unmap`. The requests succeed. The script uses the installed QEMU, and was run with 7.2.22 and 10.0.13. It
# writes the byte 07 to three clusters of an overlay, and discards one before, one during and one after a job.
#
# Expected: All three clusters read as zeros.
# Observed: The cluster that was discarded during the job keeps its data.
# Output:
#> discarded before the job: 00
#> discarded during the job: 07
#> discarded after the job: 00
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
qemu-img create -q -f raw "$dir/base.raw" 64M
qemu-io -f raw -c 'write -q -P 1 0 64M' "$dir/base.raw"
qemu-img create -q -f qcow2 -F raw -b "$dir/base.raw" "$dir/top.qcow2"
qemu-io -c 'write -q -P 7 32M 192k' "$dir/top.qcow2"
python3 - "$dir/top.qcow2" <<'PYTHON'
import json, subprocess, sys
qemu = subprocess.Popen(
    ['qemu-system-x86_64', '-S', '-nodefaults', '-display', 'none', '-qmp', 'stdio',
     '-blockdev', f'qcow2,node-name=top,discard=unmap,file.driver=file,file.filename={sys.argv[1]}',
     '-device', 'virtio-blk-pci,id=disk,drive=top'], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
def run(command, arguments={}):
    print(json.dumps({'execute': command, 'arguments': arguments}), file=qemu.stdin, flush=True)
    while 'return' not in (reply := json.loads(qemu.stdout.readline())):
        assert 'error' not in reply, reply
    return reply['return']
def discard(cluster):
    line = f'qemu-io -d disk/virtio-backend "discard -q {32768 + 64 * cluster}k 64k"'
    assert run('human-monitor-command', {'command-line': line}) == ''
run('qmp_capabilities')
discard(0)
run('block-stream', {'job-id': 'copy', 'device': 'top', 'speed': 2**20})
discard(1)
run('block-job-set-speed', {'device': 'copy', 'speed': 0})
while run('query-jobs'):
    pass
discard(2)
run('quit')
qemu.wait()
PYTHON
qemu-img convert -O raw "$dir/top.qcow2" "$dir/top.raw"
offset=$((32 * 2 ** 20))
for when in before during after; do
  echo "discarded $when the job:$(od -An -tx1 -N1 -j $offset "$dir/top.raw")"
  offset=$((offset + 65536))
done | tee "$dir/output"
sed -n 's/^#> //p' "$0" | diff - "$dir/output"
