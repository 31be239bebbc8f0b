#!/bin/sh
# Installs the Quorate release in this directory. Requires root and systemd. Arguments are passed to "quorated join".
#
#   sh install.sh                       install only; then run "systemctl start quorated" to create a cluster
#   sh install.sh --invite qri_…        install and join a cluster as a replica
#   sh install.sh --node --invite qri_… install and join as a node, without etcd; the arguments go to "quorated agent"
#
# If the host has no suitable Node.js and etcd, they are downloaded from the replica in QUORATE_FROM (https://HOST:8443),
# which is verified with ../ca.pem.
# The exit status is that of the join: it is 0 only if the host became a voter, a standby or a node.
# To uninstall, run "quorated uninstall".
set -eu
from=${QUORATE_FROM:-}
unset QUORATE_FROM # quorated treats every QUORATE_* variable as a configuration key
as_node=
if [ "${1:-}" = --node ]; then as_node=yes; shift; fi
here=$(cd "$(dirname "$0")" && pwd)
lib=/usr/lib/quorate runtime=/usr/lib/quorate-runtime

fail() { echo "install.sh: $1" >&2; exit "$2"; }
# at_least 20.19 "$(node --version)"
at_least() { [ "$(printf '%s\n%s\n' "$1" "$(echo "$2" | grep -oE '[0-9]+(\.[0-9]+)+' | head -n 1)" | sort -V | head -n 1)" = "$1" ]; }

[ "$(id -u)" = 0 ] || fail 'this script must be run as root' 77
[ -d /run/systemd/system ] || fail 'systemd is required. Without systemd, run "quorated serve" manually or use the container image.' 69
if dpkg -s quorate > /dev/null 2>&1; then fail 'Quorate is already installed as a Debian package. To join a cluster, run "quorated join".' 73; fi

# has_runtime ETCD_VERSION: whether the PATH has a usable Node.js and, on a replica, at least that version of etcd.
has_runtime() { at_least 20.19 "$(node --version 2> /dev/null)" && { [ -n "$as_node" ] || at_least "$1" "$(etcd --version 2> /dev/null)"; }; }

# Unpacks into a temporary directory first, so that programs that do not run here never hide those of the system.
fetch_runtime() {
  echo 'downloading Node.js and etcd from the replica'
  rm -rf "$runtime.new"
  mkdir -p "$runtime.new"
  if ! curl -fsS --retry 5 --cacert "$here/../ca.pem" --noproxy '*' "$from/install/runtime.tar" | tar -x -C "$runtime.new"; then
    problem="they could not be downloaded from $from"
  elif ! (PATH=$runtime.new/bin:$PATH && has_runtime 3.5.26); then
    problem="the binaries from $from do not run on this host"
  else
    rm -rf "$runtime"
    mv "$runtime.new" "$runtime"
  fi
  rm -rf "$runtime.new"
  hash -r
}

PATH=$runtime/bin:$PATH
if "$here/runtime/node" --version > /dev/null 2>&1; then PATH=$here/runtime:$PATH; fi
problem='they were not found'
# etcd 3.5 cannot join a cluster that runs 3.6, so the replica's etcd is preferred. Files of the runtime package are left to dpkg.
if [ -n "$from" ] && ! has_runtime 3.6 && ! dpkg -s quorate-runtime > /dev/null 2>&1; then fetch_runtime; fi
has_runtime 3.5.26 || fail "Quorate requires Node.js 20.19 or newer and etcd 3.5.26 or newer, but $problem. Install them, or install the quorate-runtime package." 69

rm -rf "$lib.new"
cp -r "$here" "$lib.new"
# A bundled Node.js that does not run here, for example on another architecture, must not hide the one that does.
"$lib.new/runtime/node" --version > /dev/null 2>&1 || rm -rf "$lib.new/runtime"
rm -rf "$lib"
mv "$lib.new" "$lib"
# Use this release instead of one installed by an earlier cluster upgrade.
rm -f "$lib-upgrades/current"
install -d -m 0755 "$lib-upgrades"
for name in quorated quorate; do
  sed "s/NAME/$name/" "$lib/launch.sh" > "/usr/bin/$name"
  chmod 0755 "/usr/bin/$name" "$lib/$name.mjs"
done
install -m 0644 "$lib"/*.service /etc/systemd/system/
install -d -m 0755 /etc/quorate
[ -e /etc/quorate/quorate.yaml ] || install -m 0600 /dev/null /etc/quorate/quorate.yaml
systemctl daemon-reload
systemctl try-restart quorate-network
systemctl try-restart quorate-host 2> /dev/null || true

if [ -n "$as_node" ]; then
  quorated agent "$@"
  # The exit status is that of the join. A host without a package mirror has still joined.
  quorated node enable || echo 'install.sh: this host has joined, but it cannot run VMs until "sudo quorated node enable" succeeds' >&2
  exit 0
fi

systemctl enable --quiet quorated quorate-install
if [ $# -eq 0 ]; then
  quorated install-recommended || true
  echo 'Quorate is installed. Run "systemctl start quorated" to create a cluster, or "quorated join --invite …" to join an existing cluster.'
  exit 0
fi
status=0
quorated join --name "$(hostname)" "$@" || status=$?
# A host that has not joined must not create a cluster of its own at the next boot.
if ! grep -q '^cluster_join:' /etc/quorate/quorate.yaml && [ ! -e /var/lib/quorate/identity.json ]; then systemctl disable --quiet quorated; fi
# apt runs after the join, so that a slow package mirror cannot let the invitation expire.
[ $status -ne 0 ] || quorated install-recommended || true
exit $status
