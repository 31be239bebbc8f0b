#!/usr/bin/env bash
# In Debian 12's ovmf 2022.11, the descriptor of OVMF_CODE_4M.fd does not list the feature "secure-boot". The script uses
# the installed ovmf and QEMU.
#
# Expected: Firmware without Secure Boot ignores enrolled keys, and starts its shell.
# Observed: With the variable template that has enrolled keys, the firmware enforces Secure Boot.
# Output:
#> descriptor lists secure-boot: no
#> Security Violation
set -euo pipefail
dir=$(mktemp -d)
trap 'kill "$qemu"; rm -r "$dir"' EXIT
cp /usr/share/OVMF/OVMF_VARS_4M.ms.fd "$dir/vars"
: > "$dir/log"
qemu-system-x86_64 -machine q35 -nodefaults -display none -serial "file:$dir/log" \
  -drive if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd \
  -drive "if=pflash,format=raw,file=$dir/vars" &
qemu=$!
seen=$(
  grep -q secure-boot /usr/share/qemu/firmware/60-edk2-x86_64.json && listed=yes || listed=no
  echo "descriptor lists secure-boot: $listed"
  for _ in $(seq 120); do grep -a -m 1 -o -E 'Security Violation|UEFI Interactive Shell' "$dir/log" && break; sleep 1; done
)
echo "$seen"
diff <(sed -n 's/^#> //p' "$0") <(echo "$seen")
