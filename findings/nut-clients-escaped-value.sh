#!/usr/bin/env bash
# PyNUTClient 2.8.5, nut2 2.1.1 and aionut 4.3.4 (PyPI) return the wrong description of a UPS if the description
# contains an escaped character.
#
# Expected: The clients unescape the quoted values that upsd sends. The protocol puts a backslash before quotes,
#           backslashes and hash signs in a value (see "Command reference" in the net-protocol document of Network UPS
#           Tools, and `pconf_encode` in its parseconf.c).
# Observed: PyNUTClient and nut2 cut the value at the first quote and keep the backslash before it. aionut keeps all
#           backslashes. A program that searches for a device by its description in ups.conf does not find the device.
# Output:
#> the device is called: Rack 19" left, outlet #2
#> PyNUTClient: Rack 19\
#> nut2: Rack 19\
#> aionut: Rack 19\" left, outlet \#2
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
python3 -m venv env
env/bin/pip install -q --disable-pip-version-check PyNUTClient==2.8.5 nut2==2.1.1 aionut==4.3.4

cat > try.py <<'PY'
import asyncio, re, socketserver, threading

import aionut, nut2
from PyNUTClient import PyNUT

name = 'Rack 19" left, outlet #2'
line = 'VAR rack ups.id "' + re.sub(r'(["\\#])', r'\\\1', name) + '"'


class Upsd(socketserver.StreamRequestHandler):
    """A minimal upsd that only lists the variables of one device."""

    def handle(self):
        for request in self.rfile:
            if request.startswith(b"LIST VAR"):
                self.wfile.write(f"BEGIN LIST VAR rack\n{line}\nEND LIST VAR rack\n".encode())
            elif request.startswith(b"LOGOUT"):
                return
            else:
                self.wfile.write(b"ERR UNKNOWN-COMMAND\n")


async def ask(port):
    client = aionut.AIONUTClient(host="127.0.0.1", port=port)
    try:
        return await client.list_vars("rack")
    finally:
        client.shutdown()


with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Upsd) as server:
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    port = server.server_address[1]
    print("the device is called:", name)
    print("PyNUTClient:", PyNUT.PyNUTClient(host="127.0.0.1", port=port).GetUPSVars("rack")[b"ups.id"].decode())
    print("nut2:", nut2.PyNUTClient(host="127.0.0.1", port=port).list_vars("rack")["ups.id"])
    print("aionut:", asyncio.run(ask(port))["ups.id"])
    server.shutdown()
PY
env/bin/python try.py | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
