#!/usr/bin/env bash
# dhcpcd 9.4.1 (Debian 12) gets a lease from dnsmasq, and `dhcpcd --renew` is run during or after the hook of that lease.
# The script requires root, downloads both programs, uses the installed libraries, and runs in its own namespaces.
#
# Expected: dhcpcd renews the lease in both cases, at the latest when the hook has ended.
# Observed: With privilege separation, which Debian's package uses, dhcpcd discards a request that arrives during a hook.
#   The command still succeeds.
# Output:
#> without privilege separation, after the hook: exit status 0, renewals: 1
#> without privilege separation, during the hook: exit status 0, renewals: 1
#> with privilege separation, after the hook: exit status 0, renewals: 1
#> with privilege separation, during the hook: exit status 0, renewals: 0
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
script=$(realpath "$0")
cd "$dir"
chmod 755 .
apt-get -qq download 'dhcpcd-base=9.4.1-*' 'dnsmasq-base=2.90-*' 2>/dev/null
for package in ./*.deb; do dpkg-deb -x "$package" .; done
cat >hook <<'HOOK'
#!/bin/sh
echo "$reason" >>/run/events
if [ "$reason" = BOUND ]; then sleep 2; fi
HOOK
cat >attempt <<'ATTEMPT'
set -eu
mount -t tmpfs run /run
mount -t tmpfs lib /var/lib
mount -t sysfs sys /sys
mkdir /var/lib/dhcpcd /run/netns
# dhcpcd separates its privileges only if its user exists.
printf 'root:x:0:0::/root:/bin/sh\n%s' "$2" >/run/passwd
mount --bind /run/passwd /etc/passwd
ip netns add server
ip link add eth0 type veth peer name eth0 netns server
ip -n server address add 192.0.2.1/24 dev eth0
ip -n server link set eth0 up
ip netns exec server dnsmasq --no-daemon --conf-file=/dev/null --port=0 --leasefile-ro --no-ping \
  --dhcp-range=192.0.2.10,192.0.2.20,1h >>/run/log 2>&1 &
dhcpcd --nobackground --config /dev/null --noarp --noipv4ll --script "$PWD/hook" eth0 >>/run/log 2>&1 &
timeout 30 sh -c 'until grep -qs BOUND /run/events; do sleep 0.1; done' || { cat /run/log; exit 1; }
if [ "$1" = after ]; then sleep 3; else sleep 0.5; fi
status=0
dhcpcd --renew eth0 2>/dev/null || status=$?
sleep 6
echo "exit status $status, renewals: $(grep -c RENEW /run/events || true)"
ATTEMPT
chmod +x hook
seen=$(
  export PATH=$dir/usr/sbin:$PATH:/usr/sbin
  for user in '' 'dhcpcd:x:990:65534::/var/lib/dhcpcd:/bin/false'; do
    for time in after during; do
      echo -n "$([ "$user" ] && echo with || echo without) privilege separation, $time the hook: "
      unshare --net --mount --pid --fork --mount-proc bash attempt "$time" "$user"
    done
  done
)
echo "$seen"
diff <(sed -n 's/^#> //p' "$script") <(echo "$seen")
