#!/usr/bin/env bash
# Debian 12's lego 4.9.1-1 lists and documents DNS providers that the package was built without. The script uses a
# static ACME directory, because lego reads the directory before it looks up the provider.
#
# Expected: Each provider that "lego dnshelp" lists is accepted by --dns.
# Observed: Cloudflare is rejected as unrecognized, with the message that a misspelled name gets.
# Output:
#> cloudflare: documented, unrecognized
#> hetzner: documented, recognized
#> rfc2136: documented, recognized
#> route53: documented, recognized
set -euo pipefail
dir=$(mktemp -d)
trap 'kill "${server:-}"; rm -r "$dir"' EXIT
script=$(realpath "$0")
cd "$dir"
apt-get download lego=4.9.1-1 > /dev/null 2>&1
dpkg -x lego_*.deb .
port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
url=http://127.0.0.1:$port
echo "{\"newNonce\": \"$url/nonce\", \"newAccount\": \"$url/account\", \"newOrder\": \"$url/order\"}" > directory
python3 -m http.server --bind 127.0.0.1 "$port" > /dev/null 2>&1 &
server=$!
until (: < "/dev/tcp/127.0.0.1/$port") 2> /dev/null; do sleep 0.1; done
seen=$(
  for provider in cloudflare hetzner rfc2136 route53; do
    usr/bin/lego dnshelp -c "$provider" > /dev/null && listed=documented || listed=undocumented
    output=$(usr/bin/lego --server "$url/directory" --email a@example.org --dns "$provider" -d example.org -a run 2>&1 || true)
    grep -q 'unrecognized DNS provider' <<< "$output" && state=unrecognized || state=recognized
    echo "$provider: $listed, $state"
  done
)
echo "$seen"
diff <(sed -n 's/^#> //p' "$script") <(echo "$seen")
