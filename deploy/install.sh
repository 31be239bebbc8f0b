#!/bin/sh
# Installs the Quorate that lies beside this file on a host with systemd, as root. What follows goes to "quorated join":
#
#   sh install.sh                       systemctl start quorated begins a cluster then
#   sh install.sh --invite qri_…        makes the host a replica of that cluster
#   sh install.sh --node --invite qri_… makes it a node, which needs no etcd: what follows --node goes to "quorated agent"
#
# Where the system has no Node.js and etcd that will do, they come from the replica that QUORATE_FROM names (https://HOST:8443; its CA is ../ca.pem).
# The exit status is that of the join: it is 0 only if the host became a voter, a standby or a node.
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

# has_runtime ETCD_VERSION: whether the PATH has a usable Node.js and, on a replica, at least that version of etcd.
has_runtime() { at_least 20.19 "$(node --version 2> /dev/null)" && { [ -n "$as_node" ] || at_least "$1" "$(etcd --version 2> /dev/null)"; }; }

# Unpacks into a temporary directory first, so that programs that do not run here never hide those of the system.
fetch_runtime() {
  echo 'fetching Node.js and etcd from the replica'
  rm -rf "$runtime.new"
  mkdir -p "$runtime.new"
  if ! curl -fsS --retry 5 --cacert "$here/../ca.pem" --noproxy '*' "$from/install/runtime.tar" | tar -x -C "$runtime.new"; then
    problem="they could not be downloaded from $from"
  elif ! (PATH=$runtime.new/bin:$PATH && has_runtime 3.5.26); then
    problem="those of $from do not run on this host"
  else
    rm -rf "$runtime"
    mv "$runtime.new" "$runtime"
  fi
  rm -rf "$runtime.new"
  hash -r
}

PATH=$runtime/bin:$PATH
problem='they were not found'
# etcd 3.5 cannot join a cluster that runs 3.6, so the replica's etcd is preferred. Files of the runtime package are left to dpkg.
if [ -n "$from" ] && ! has_runtime 3.6 && ! dpkg -s quorate-runtime > /dev/null 2>&1; then fetch_runtime; fi
has_runtime 3.5.26 || fail "Quorate needs Node.js 20.19 or newer and etcd 3.5.26 or newer, and $problem. Install them, or the package quorate-runtime." 69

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

if [ -n "$as_node" ]; then
  quorated agent "$@"
  # The exit status is that of the join. A host without a package mirror has still joined.
  quorated node enable || echo 'install.sh: this host has joined, but it cannot run VMs until "sudo quorated node enable" succeeds' >&2
  exit 0
fi

systemctl enable --quiet quorated quorate-install
[ $# -gt 0 ] || { echo 'installed: "systemctl start quorated" begins a cluster, "quorated join --invite …" joins one'; exit 0; }
status=0
quorated join --name "$(hostname)" "$@" || status=$?
# A host that has not joined must not create a cluster of its own at the next boot.
if ! grep -q '^cluster_join:' /etc/quorate/quorate.yaml && [ ! -e /var/lib/quorate/identity.json ]; then systemctl disable --quiet quorated; fi
exit $status
