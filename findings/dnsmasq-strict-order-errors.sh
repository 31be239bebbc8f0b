#!/usr/bin/env bash
# dnsmasq 2.90 (Debian 12) forwards a query to its only server, which responds with an error. The script downloads that
# version, uses the installed libraries, and runs it in its own namespaces.
#
# Expected: The order of one server makes no difference, so the client receives the error in both cases.
# Observed: With `strict-order`, dnsmasq discards the error, and the client waits for its timeout.
# Output:
#> default: SERVFAIL becomes SERVFAIL
#> default: REFUSED becomes REFUSED
#> strict-order: SERVFAIL becomes no response
#> strict-order: REFUSED becomes no response
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
(cd "$dir" && apt-get -qq download 'dnsmasq-base=2.90-*' 2>/dev/null && dpkg-deb -x ./*.deb .)
seen=$(
  PATH=$PATH:/usr/sbin unshare --map-root-user --net python3 - "$dir/usr/sbin/dnsmasq" <<'PYTHON'
import socket, subprocess, sys

ERRORS = {2: "SERVFAIL", 5: "REFUSED"}
QUERY = bytes.fromhex("123401000001000000000000") + b"\x03www\x07example\x00\x00\x01\x00\x01"
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)

for option in ["", "strict-order"]:
    for code, name in ERRORS.items():
        command = [sys.argv[1], "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--server=127.0.0.1#5300"]
        dnsmasq = subprocess.Popen(command + ([f"--{option}"] if option else []), stderr=subprocess.PIPE, text=True)
        next(line for line in dnsmasq.stderr if "using nameserver" in line)
        with socket.socket(type=socket.SOCK_DGRAM) as server, socket.socket(type=socket.SOCK_DGRAM) as client:
            server.bind(("127.0.0.1", 5300))
            server.settimeout(1)
            client.settimeout(3)
            client.sendto(QUERY, ("127.0.0.1", 53))
            try:
                while True:
                    query, sender = server.recvfrom(4096)
                    server.sendto(query[:2] + bytes([0x81, 0x80 | code]) + query[4:], sender)
            except TimeoutError:
                pass
            try:
                result = ERRORS[client.recv(4096)[3] & 15]
            except TimeoutError:
                result = "no response"
        dnsmasq.terminate()
        dnsmasq.wait()
        print(f"{option or 'default'}: {name} becomes {result}")
PYTHON
)
echo "$seen"
diff <(sed -n 's/^#> //p' "$0") <(echo "$seen")
