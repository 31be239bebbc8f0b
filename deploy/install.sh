#!/bin/sh
# Installs the Quorate release in this directory. Requires root and systemd. Arguments are passed to "quorated join".
#
#   sh install.sh                       install only; then run "quorated init" to create a cluster
#                                       on a replica or a node, replace the release; then run "quorate cluster upgrade"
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
# at_least 26 "$(node --version)"
at_least() { [ "$(printf '%s\n%s\n' "$1" "$(echo "$2" | grep -oE '[0-9]+(\.[0-9]+)+' | head -n 1)" | sort -V | head -n 1)" = "$1" ]; }

[ "$(id -u)" = 0 ] || fail 'this script must be run as root' 77
[ -d /run/systemd/system ] || fail 'systemd is required. Without systemd, run "quorated serve" manually or use the container image.' 69
if dpkg -s quorate > /dev/null 2>&1; then fail 'Quorate is already installed as a Debian package. Upgrade it with apt-get. To join a cluster, run "quorated join".' 73; fi

is_upgrade=
for unit in quorated quorate-agent; do
  if [ $# -eq 0 ] && { systemctl --quiet is-enabled $unit || systemctl --quiet is-active $unit; } 2> /dev/null; then is_upgrade=yes; fi
done

# has_runtime ETCD_VERSION: whether the PATH has a usable Node.js and, on a new replica, at least that version of etcd.
has_runtime() { at_least 26 "$(node --version 2> /dev/null)" && { [ -n "$as_node$is_upgrade" ] || at_least "$1" "$(etcd --version 2> /dev/null)"; }; }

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

# Node.js needs libatomic, which a minimal system lacks.
if ! /sbin/ldconfig -p | grep -qF libatomic.so.1; then
  echo 'installing libatomic1'
  { apt-get -qq update && apt-get -qq --yes install libatomic1; } < /dev/null > /dev/null ||
    echo 'install.sh: warning: Node.js may not run until you install libatomic' >&2
fi

PATH=$runtime/bin:$PATH
# Node.js and etcd from the archive replace those in $runtime, unless dpkg owns these.
bundled=
if [ -d "$here/runtime/bin" ] && ! dpkg -s quorate-runtime > /dev/null 2>&1; then
  bundled=$here/runtime
  "$bundled/bin/node" --version > /dev/null 2>&1 || fail "the archive's Node.js does not run here. Use the archive for this architecture, on a file system without noexec." 69
  sh "$bundled/check-etcd.sh" install || fail 'nothing was installed' 69
  PATH=$bundled/bin:$PATH
fi
problem='they were not found'
# etcd 3.5 cannot join a cluster that runs 3.6, so the replica's etcd is preferred. Files of the runtime package are left to dpkg.
if [ -n "$from" ] && ! has_runtime 3.6 && ! dpkg -s quorate-runtime > /dev/null 2>&1; then fetch_runtime; fi
has_runtime 3.5.26 || fail "Quorate requires Node.js 26 or newer and etcd 3.5.26 or newer, but $problem. Install them, or install the quorate-runtime package." 69

version=$(node "$here/quorated.mjs" --version) || fail 'this release does not run on this host, so it was not installed' 69

# Replaces the directory $1 with $1.new, which is flushed first, so that a power failure leaves no truncated program.
switch_to_new() {
  chmod -R a+rX "$1.new"
  sync -f "$1.new"
  rm -rf "$1.old"
  [ ! -e "$1" ] || mv "$1" "$1.old"
  mv "$1.new" "$1"
  rm -rf "$1.old"
}

rm -rf "$lib.new" "$runtime.new"
cp -r "$here" "$lib.new"
if [ -n "$bundled" ]; then
  mv "$lib.new/runtime" "$runtime.new"
  switch_to_new "$runtime"
fi
rm -rf "$lib.new/runtime"
switch_to_new "$lib"
for name in quorated quorate; do
  sed "s/NAME/$name/" "$lib/launch.sh" > "/usr/bin/$name.new"
  chmod 0755 "/usr/bin/$name.new" "$lib/$name.mjs"
  mv "/usr/bin/$name.new" "/usr/bin/$name"
done
# Version 0.5.0 installed uploaded releases with this unit, and into this directory.
rm -rf /etc/systemd/system/quorate-install.service /etc/systemd/system/*.wants/quorate-install.service /usr/lib/quorate-upgrades
# In version 0.5.0, the agent of a replica ran in quorated.service. It keeps the paths and variables that it had there.
drop_in=/etc/systemd/system/quorate-agent.service.d
if [ ! -e $drop_in ] && settings=$(grep -shE '^(ReadWritePaths|Bind(ReadOnly)?Paths|ProtectHome|Environment(File)?)=' /etc/systemd/system/quorated.service.d/*.conf); then
  mkdir -m 0755 $drop_in
  (umask 077; printf '[Service]\n%s\n' "$settings" > $drop_in/from-quorated.conf)
fi
install -m 0644 "$lib"/*.service /etc/systemd/system/
install -d -m 0755 /etc/quorate
# A purge leaves the configuration with the data that it keeps.
[ ! -e /var/lib/quorate/purged-quorate.yaml ] || mv -n /var/lib/quorate/purged-quorate.yaml /etc/quorate/quorate.yaml || true
[ -e /etc/quorate/quorate.yaml ] || install -m 0600 /dev/null /etc/quorate/quorate.yaml
sync -f /etc/systemd/system /usr/bin
systemctl daemon-reload
systemctl try-restart quorate-network
systemctl try-restart quorate-host 2> /dev/null || true

if [ -n "$is_upgrade" ]; then
  # The replica is not restarted here, because doing that on several hosts at the same time would cause quorum loss.
  systemctl try-restart quorate-agent
  echo "Quorate $version is installed. Run \"quorate cluster upgrade\" when every host has this version."
  exit 0
fi

if [ -n "$as_node" ]; then
  quorated agent "$@"
  # The exit status is that of the join. A host without a package mirror has still joined.
  quorated node enable || echo 'install.sh: this host has joined, but it cannot run VMs until "sudo quorated node enable" succeeds' >&2
  exit 0
fi

systemctl enable --quiet quorated
if [ $# -eq 0 ]; then
  quorated install-recommended || true
  echo 'Quorate is installed. Run "quorated init --user NAME" to create a cluster, or "quorated join --invite …" to join an existing cluster.'
  exit 0
fi
status=0
quorated join --name "$(hostname)" "$@" || status=$?
# A host that has not joined must not create a cluster of its own at the next boot.
if ! grep -qs '^cluster_join:' /etc/quorate/quorate.yaml /etc/quorate/api.yaml && [ ! -e /var/lib/quorate/identity.json ]; then systemctl disable --quiet quorated; fi
# The join installs QEMU before it uses the invitation. The optional packages come afterwards, so that a slow package
# mirror has less time to let the invitation expire.
[ $status -ne 0 ] || quorated install-recommended || true
exit $status
