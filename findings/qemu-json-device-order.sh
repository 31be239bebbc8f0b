#!/usr/bin/env bash
# QEMU 7.2 assigns PCI slots to all devices in key=value syntax before any device in JSON syntax. The script uses the
# installed QEMU.
#
# Expected: Devices get their slots in command-line order, regardless of their syntax.
# Observed: If the first device is JSON and the second is key=value, the second device gets the first slot. With disks,
#           the guest then names the second disk /dev/vda and boots from /dev/vdb.
# Output:
#> both as key=value: first second
#> both as JSON: first second
#> JSON, then key=value: second first
set -euo pipefail
plain() { echo "virtio-rng-pci,id=$1"; }
json() { echo "{\"driver\":\"virtio-rng-pci\",\"id\":\"$1\"}"; }
order() {
  printf 'info pci\nquit\n' | qemu-system-x86_64 -S -nodefaults -display none -monitor stdio -device "$2" -device "$3" |
    sed -n 's/.* id "\([a-z]\+\)".*/\1/p' | xargs echo "$1:"
}
seen=$(
  order 'both as key=value' "$(plain first)" "$(plain second)"
  order 'both as JSON' "$(json first)" "$(json second)"
  order 'JSON, then key=value' "$(json first)" "$(plain second)"
)
echo "$seen"
diff <(sed -n 's/^#> //p' "$0") <(echo "$seen")
