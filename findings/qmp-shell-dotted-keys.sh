#!/usr/bin/env bash
# qmp-shell in qemu.qmp 0.0.6 (PyPI, maintained by the QEMU project) nests dotted keys inside each other.
#
# Expected: "file.driver=file file.filename=/a.qcow2" creates one object "file" with two members, as it does in QEMU's
#           own -blockdev option.
# Observed: After the first dotted key, the shell stays inside that key's object. The next "file." creates a second
#           object inside the first. Later keys without a dot, here read-only, are also placed there. A single dotted
#           key at the end of the line works, so a first test succeeds.
# Output:
#> {"driver": "qcow2", "read-only": true, "file": {"driver": "file"}}
#> {"driver": "qcow2", "file": {"driver": "file", "file": {"filename": "/a.qcow2", "read-only": true}}}
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

python3 -m pip install --quiet --disable-pip-version-check --no-deps --target . qemu.qmp==0.0.6 2> pip.log
cat > try.py <<'PY'
"""A fake QMP server that prints the arguments of each blockdev-add command."""
import json
import os
import socket
import subprocess
from threading import Thread

COMMANDS = """\
blockdev-add driver=qcow2 read-only=true file.driver=file
blockdev-add driver=qcow2 file.driver=file file.filename=/a.qcow2 read-only=true
"""
server = socket.create_server("qmp", family=socket.AF_UNIX)

def serve():
    connection, _ = server.accept()
    answer = {"QMP": {"version": {"qemu": {"major": 10, "minor": 0, "micro": 0}, "package": ""}, "capabilities": []}}
    while True:
        connection.sendall(json.dumps(answer).encode() + b"\r\n")
        received = connection.recv(65536)
        if not received:
            return connection.close()
        command = json.loads(received)
        if command["execute"] == "blockdev-add":
            print(json.dumps(command["arguments"]), flush=True)
        answer = {"return": [] if command["execute"] == "query-commands" else {}}
        if "id" in command:
            answer["id"] = command["id"]

Thread(target=serve, daemon=True).start()
here = os.getcwd()
subprocess.run(["bin/qmp-shell", "qmp"], input=COMMANDS, text=True, check=True, timeout=30, stdout=subprocess.DEVNULL,
               env={**os.environ, "HOME": here, "PYTHONPATH": here})
PY
python3 try.py | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
