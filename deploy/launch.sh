#!/bin/sh
# Starts NAME from the latest upgrade, or else from the original installation.
# Uses Node.js and etcd from quorate-runtime if it is installed, and the system versions otherwise.
lib=/usr/lib/quorate-upgrades/current
[ -e $lib/NAME.mjs ] || lib=/usr/lib/quorate
PATH=/usr/lib/quorate-runtime/bin:$PATH exec node $lib/NAME.mjs "$@"
