#!/usr/bin/env bash
# Debian 12's pasta (2023-03-09) relays an ordinary HTTP request. The script uses the installed pasta, nft, curl and
# Python, and runs in its own namespaces. It needs user namespaces and access to /dev/net/tun.
#
# Expected: Every TCP segment after the handshake has the ACK flag (RFC 9293, section 3.1).
# Observed: pasta also sends segments without any flag. Linux considers them invalid, so a NAT router behind pasta does
#   not translate them, and answers with a reset.
# Output:
#> segments without flags: yes
set -euo pipefail
export PATH=$PATH:/usr/sbin
[ "${1:-}" = inside ] || exec unshare --map-root-user --net --pid --mount-proc --kill-child bash "$0" inside
ip -batch - <<END
link set lo up
link add eth0 up type veth peer name peer0
link set peer0 up
address add 192.0.2.2/24 dev eth0
address add 203.0.113.1/32 dev lo
route add default via 192.0.2.1
END
python3 -m http.server 8000 >/dev/null 2>&1 &
unshare --net setpriv --bounding-set=-all sleep infinity &
namespace=/proc/$!/ns/net
sleep 2
pasta -f -q -4 --config-net -t none -u none -T none -U none --runas 0 --netns "$namespace" 2>/dev/null &
sleep 2
seen=$(nsenter --net="$namespace" sh -ec '
  nft "table ip t { chain c { type filter hook input priority 0; tcp flags == 0 counter; }; }"
  for _ in 1 2 3 4 5; do curl -fsS --noproxy "*" -m 5 -o /dev/null http://203.0.113.1:8000; done
  nft list ruleset | grep -q "packets 0" && found=no || found=yes
  echo "segments without flags: $found"')
echo "$seen"
diff <(sed -n 's/^#> //p' "$0") <(echo "$seen")
