#!/usr/bin/env bash
# keepalived-config 0.2.1 (PyPI) cannot parse a virtual IP address that specifies its interface.
#
# Expected: A library for keepalived.conf parses the central line of most such files, as it appears in the example in
#           keepalived.conf(5).
# Observed: The library parses an address that stands alone. If " dev eth0", " label ..." or " brd ..." follows the
#           address, the whole file is rejected. In a line with several words, the parser allows only letters, digits,
#           "_" and "-" in the first word.
# Output:
#> 192.0.2.10/24: read
#> 192.0.2.10/24 dev eth0: ValueError: Unexpected line format
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

python3 -m pip install --quiet --disable-pip-version-check --no-deps --target . keepalived-config==0.2.1 2> pip.log
cat > try.py <<'PY'
from keepalived_config.keepalived_config_parser import KeepAlivedConfigParser

for address in "192.0.2.10/24", "192.0.2.10/24 dev eth0":
    text = f"vrrp_instance VI_1 {{\n  virtual_ipaddress {{\n    {address}\n  }}\n}}\n"
    try:
        KeepAlivedConfigParser().parse_string(text)
        print(f"{address}: read")
    except ValueError as error:
        print(f"{address}: ValueError: {str(error).split(' in ')[0]}")
PY
python3 try.py | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
