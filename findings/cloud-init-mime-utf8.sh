#!/usr/bin/env bash
# cloud-init 25.1.4 (Debian 13) and 22.4.2 (Debian 12) corrupt characters outside ASCII in MIME user data, unless the
# part is encoded in Base64. Run this script as root. It builds a Debian 13 root with mmdebstrap, or uses the root that
# its first argument names.
#
# Expected: A part with "charset=utf-8" and "Content-Transfer-Encoding: 8bit" keeps its text, "Zoë 🔑".
# Observed: The Latin-1 letter becomes a lone surrogate, and the emoji becomes the ten characters of a Python escape.
# Output:
#> 'Zo\udceb \\U0001f511'
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
root=${1:-$dir/root}
[ -d "$root" ] || mmdebstrap --quiet --variant=essential --include=cloud-init trixie "$root"

unshare --net chroot "$root" python3 - <<'PYTHON' | tee "$dir/output"
from cloudinit import user_data, util

message = user_data.convert_string("""MIME-Version: 1.0
Content-Type: multipart/mixed; boundary=b

--b
Content-Type: text/plain; charset=utf-8
Content-Transfer-Encoding: 8bit

Zoë 🔑
--b--
""")
print(ascii(util.fully_decoded_payload(message.get_payload()[0])))
PYTHON
sed -n 's/^#> //p' "$self" | diff - "$dir/output"
