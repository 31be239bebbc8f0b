#!/usr/bin/env bash
# Debian 12's pasta (2023-03-09) relays HTTP requests to apt's mirror. The script needs root, and uses the installed
# pasta, nft and curl. The behavior did not appear with a server on the same host.
#
# Expected: Every TCP segment after the handshake has the ACK flag (RFC 9293, section 3.1).
# Observed: pasta also sends segments without any flag. Linux considers them invalid, so a NAT router behind pasta does
#   not translate them, and answers with a reset.
# Output:
#> segments without flags: yes
set -euo pipefail
export PATH=$PATH:/usr/sbin
url=$(apt-get update --print-uris | sed -n "1s/^'\([^']*\)'.*/\1/p")
pids=()
trap 'kill "${pids[@]}"' EXIT
unshare --net setpriv --bounding-set=-all sleep infinity &
pids+=($!)
namespace=/proc/$!/ns/net
sleep 2
pasta -f -q -4 --config-net -t none -u none -T none -U none --runas 0 --netns "$namespace" 2>/dev/null &
pids+=($!)
sleep 2
seen=$(nsenter --net="$namespace" sh -ec '
  nft "table ip t { chain c { type filter hook input priority 0; tcp flags == 0 counter; }; }"
  for _ in 1 2 3 4 5; do curl -fsSI -m 5 -o /dev/null "$0"; done
  nft list ruleset | grep -q "packets 0" && found=no || found=yes
  echo "segments without flags: $found"' "$url")
echo "$seen"
diff <(sed -n 's/^#> //p' "$0") <(echo "$seen")
