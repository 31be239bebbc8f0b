#!/usr/bin/env bash
# cloud-init 25.1.4 (Debian 13) corrupts a plain cloud-config document that mentions "MIME-Version:" in its first 4 KiB,
# for example in a mail template that it writes. Run this script as root. It builds a Debian 13 root with mmdebstrap, or
# uses the root that its first argument names.
#
# Expected: Both documents keep the text "5 €". Neither is a MIME message.
# Observed: In the second document, the euro sign becomes the six characters of a Python escape.
# Output:
#> 'Subject: 5 \u20ac'
#> 'MIME-Version: 5 \\u20ac'
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
root=${1:-$dir/root}
[ -d "$root" ] || mmdebstrap --quiet --variant=essential --include=cloud-init trixie "$root"

unshare --net chroot "$root" python3 - <<'PYTHON' | tee "$dir/output"
from cloudinit import user_data, util

for header in ("Subject", "MIME-Version"):
    message = user_data.convert_string(f"#cloud-config\nfinal_message: '{header}: 5 €'\n")
    print(ascii(util.load_yaml(util.fully_decoded_payload(message))["final_message"]))
PYTHON
sed -n 's/^#> //p' "$self" | diff - "$dir/output"
