#!/usr/bin/env bash
# In QEMU 7.2, a `snapshot-access` node can return data that was written after the snapshot. The script uses the
# installed QEMU. It fills a disk with the byte 01, adds a copy-before-write filter, and overwrites the first 64 KiB
# with the byte 02. QEMU 10 returns the expected result.
#
# Expected: The snapshot's first byte is 01, regardless of the length of the read.
# Observed: A read that starts in an overwritten cluster and continues into an unchanged cluster returns the new data,
#           without an error. A backup that is created from the snapshot is inconsistent.
# Output:
#> first byte of a 64k read: 01
#> first byte of a 128k read: 02
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
first_byte() {
  for name in disk scratch; do qemu-img create -q -f qcow2 "$name" 1M; done
  qemu-io -c 'write -q -P 1 0 1M' disk
  printf '%s\n' 'qemu-io filter "write -q -P 2 0 64k"' "qemu-io view \"read -v 0 $1\"" quit |
    qemu-system-x86_64 -machine none -nodefaults -display none -monitor stdio \
      -blockdev qcow2,node-name=disk,file.driver=file,file.filename=disk \
      -blockdev qcow2,node-name=scratch,file.driver=file,file.filename=scratch \
      -blockdev copy-before-write,node-name=filter,file=disk,target=scratch \
      -blockdev snapshot-access,node-name=view,file=filter >output
  echo "first byte of a $1 read: $(sed -n 's/.*00000000:  \(..\).*/\1/p' output)"
}
seen=$(cd "$dir" && first_byte 64k && first_byte 128k)
echo "$seen"
diff <(sed -n 's/^#> //p' "$0") <(echo "$seen")
