#!/bin/sh
# Starts NAME from the latest upgrade, or else from the original installation.
# Prefers the Node.js that the release bundles, then Node.js and etcd from quorate-runtime, then the system versions.
lib=/usr/lib/quorate-upgrades/current
[ -e $lib/NAME.mjs ] || lib=/usr/lib/quorate
PATH=$lib/runtime:/usr/lib/quorate-runtime/bin:$PATH exec node $lib/NAME.mjs "$@"
