#!/usr/bin/env bash
# conntrack 1.4.7 (Debian 12) deletes all entries for one address, while some of them expire. A slow reader of its output
# makes the timing reliable. The script uses the installed conntrack, and runs in its own namespaces.
#
# Expected: No matching entry remains.
# Observed: conntrack exits at the first entry that has expired, and the remaining entries stay. Its exit status is the
#   same as if nothing had matched.
# Output:
#> exit status without a match: 1
#> exit status with expiring entries: 1
#> matching entries remain: yes
set -uo pipefail
export PATH=$PATH:/usr/sbin
[ "${1:-}" = inside ] || exec unshare --map-root-user --net bash "$0" inside
seen=$(
  exec 2>/dev/null
  conntrack -D -d 192.0.2.2
  echo "exit status without a match: $?"
  for port in $(seq 3000); do
    echo "-I -s 192.0.2.1 -d 192.0.2.2 -p udp --sport $port --dport 53 -t $((port % 10 ? 3 : 99))"
  done | conntrack -R -
  conntrack -D -d 192.0.2.2 | { sleep 4; cat >/dev/null; }
  echo "exit status with expiring entries: $?"
  echo "matching entries remain: $([ -n "$(conntrack -L)" ] && echo yes || echo no)"
)
echo "$seen"
diff <(sed -n 's/^#> //p' "$0") <(echo "$seen")
