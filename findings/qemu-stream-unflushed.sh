#!/usr/bin/env bash
# QEMU's `block-stream` job removes the backing file from a qcow2 header, and reports completion, while the mapping of
# the copied clusters is only in QEMU's memory. The script uses the installed QEMU. It streams a backing file that is
# filled with the byte 07 into an empty overlay, and kills QEMU after the job has completed.
#
# Expected: The overlay reads as 07, either from its own clusters or from its backing file.
# Observed: The overlay has no backing file and reads as zeros. The data is kept if the disk is flushed or closed first.
# Output:
#> after quit: backing file removed, first byte 07
#> after SIGKILL: backing file removed, first byte 00
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
stream_and_exit() {
  qemu-img create -q -f qcow2 base 4M
  qemu-io -c 'write -q -P 7 0 4M' base
  qemu-img create -q -f qcow2 -b base -F qcow2 top
  python3 - "$1" <<'END'
import json, subprocess, sys
command = 'qemu-system-x86_64 -machine none -nodefaults -display none -qmp stdio -blockdev'.split()
command.append('qcow2,node-name=top,file.driver=file,file.filename=top')
qemu = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
def send(name, arguments={}):
    print(json.dumps({'execute': name, 'arguments': arguments}), file=qemu.stdin, flush=True)
send('qmp_capabilities')
send('block-stream', {'job-id': 'copy', 'device': 'top'})
event = next(message for message in map(json.loads, qemu.stdout) if message.get('event') == 'BLOCK_JOB_COMPLETED')
assert 'error' not in event['data']
send('quit') if sys.argv[1] == 'quit' else qemu.kill()
qemu.wait()
END
  backing=$([[ $(qemu-img info top) == *'backing file:'* ]] && echo kept || echo removed)
  byte=$(qemu-io -r -c 'read -v 0 1' top | sed -n 's/^00000000:  \(..\).*/\1/p')
  echo "after $1: backing file $backing, first byte $byte"
}
seen=$(cd "$dir" && stream_and_exit quit && stream_and_exit SIGKILL)
echo "$seen"
diff <(sed -n 's/^#> //p' "$0") <(echo "$seen")
