#!/bin/sh
# Starts NAME. Prefers Node.js and etcd from quorate-runtime to the system's versions.
PATH=/usr/lib/quorate-runtime/bin:$PATH exec node /usr/lib/quorate/NAME.mjs "$@"
