#!/usr/bin/env bash
# conntrack 1.4.7 (Debian 12) and 1.4.8 (Debian 13) save an entry that has a connection mark, and load it again. The
# script uses the installed conntrack, and runs in its own namespaces.
#
# Expected: The loaded entry has its mark, because `--load-file` accepts the option `-m`.
# Observed: `--output save` omits the mark without a warning, so the loaded entry has the mark 0.
# Output:
#> before: mark=7
#> after: mark=0
set -uo pipefail
export PATH=$PATH:/usr/sbin
[ "${1:-}" = inside ] || exec unshare --map-root-user --net bash "$0" inside
seen=$(
  exec 2>/dev/null
  echo '-I -s 192.0.2.1 -d 192.0.2.2 -p udp --sport 1000 --dport 53 -t 99 -m 7' | conntrack --load-file -
  echo "before: $(conntrack --dump | grep -o 'mark=[0-9]*')"
  saved=$(conntrack --dump --output save)
  conntrack --flush
  echo "$saved" | conntrack --load-file -
  echo "after: $(conntrack --dump | grep -o 'mark=[0-9]*')"
)
echo "$seen"
diff <(sed -n 's/^#> //p' "$0") <(echo "$seen")
