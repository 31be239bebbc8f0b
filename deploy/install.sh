#!/bin/sh
# Installs the Quorate that lies beside this file on a host with systemd, as root. What follows goes to "quorated join":
#
#   sh install.sh                       systemctl start quorated begins a cluster then
#   sh install.sh --invite qri_…        makes the host a replica of that cluster
#   sh install.sh --node --invite qri_… makes it a node, which needs no etcd: what follows --node goes to "quorated agent"
#
# Where the system has no Node.js and etcd that will do, they come from the replica that QUORATE_FROM names (https://HOST:8443; its CA is ../ca.pem).
# Undone by "quorated uninstall".
set -eu
from=${QUORATE_FROM:-}
unset QUORATE_FROM # the programs take each QUORATE_… for a key of the configuration
as_node=
if [ "${1:-}" = --node ]; then as_node=yes; shift; fi
here=$(cd "$(dirname "$0")" && pwd)
lib=/usr/lib/quorate runtime=/usr/lib/quorate-runtime

fail() { echo "install.sh: $1" >&2; exit "$2"; }
# at_least 20.19 "$(node --version)"
at_least() { [ "$(printf '%s\n%s\n' "$1" "$(echo "$2" | grep -oE '[0-9]+(\.[0-9]+)+' | head -n 1)" | sort -V | head -n 1)" = "$1" ]; }

[ "$(id -u)" = 0 ] || fail 'run it as root' 77
[ -d /run/systemd/system ] || fail 'this system has no systemd: start "quorated serve" by hand, or in a container' 69
if dpkg -s quorate > /dev/null 2>&1; then fail 'Quorate is installed here as a package: use "quorated join"' 73; fi

PATH=$runtime/bin:$PATH
if ! at_least 20.19 "$(node --version 2> /dev/null)" || { [ -z "$as_node" ] && ! at_least 3.5.26 "$(etcd --version 2> /dev/null)"; }; then
  [ -n "$from" ] || fail 'it needs Node.js 20.19 or newer and etcd 3.5.26 or newer: install them, or the package quorate-runtime' 69
  echo 'fetching Node.js and etcd from the replica'
  mkdir -p "$runtime"
  curl -fsS --retry 5 --cacert "$here/../ca.pem" "$from/install/runtime.tar" | tar -x -C "$runtime" ||
    fail "$from has none to give: install Node.js 20.19 or newer and etcd 3.5.26 or newer, and repeat" 69
  node --version > /dev/null || fail 'the Node.js of that replica does not run on this host: install one, and repeat' 69
fi

rm -rf "$lib.new"
cp -r "$here" "$lib.new"
rm -rf "$lib"
mv "$lib.new" "$lib"
# What an upgrade brought before is not what was asked for now.
rm -f "$lib-upgrades/current"
install -d -m 0755 "$lib-upgrades"
for name in quorated quorate; do
  sed "s/NAME/$name/" "$lib/launch.sh" > "/usr/bin/$name"
  chmod 0755 "/usr/bin/$name" "$lib/$name.mjs"
done
install -m 0644 "$lib/quorated.service" "$lib/quorate-agent.service" "$lib/quorate-install.service" /etc/systemd/system/
install -d -m 0755 /etc/quorate
[ -e /etc/quorate/quorate.yaml ] || install -m 0600 /dev/null /etc/quorate/quorate.yaml
systemctl daemon-reload
[ -z "$as_node" ] || exec quorated agent "$@"
systemctl enable --quiet quorated quorate-install
[ $# -gt 0 ] || { echo 'installed: "systemctl start quorated" begins a cluster, "quorated join --invite …" joins one'; exit 0; }
quorated join --no-restart --name "$(hostname)" "$@"
systemctl start quorated
echo 'started; it catches up with the others'
for _ in $(seq 60); do
  if quorate cluster status 2> /dev/null | grep -qE '\(here\) +voter'; then break; fi
  sleep 1
done
quorate cluster status | head -n 1
