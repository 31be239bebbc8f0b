#!/usr/bin/env bash
# unixcrypt 3.0.4 (npm) hashes a password of 64 or 128 bytes, as 32 random bytes in hexadecimal are, to what no Linux accepts.
#
# Guessed: the same SHA-512 crypt as OpenSSL and /etc/shadow have, at every length.
# Seen:    another hash where the length is a multiple of the digest's. The library's own verify() accepts it, so only the first sign-in tells.
# Output:
#> 63 as OpenSSL: true, verifies: true
#> 64 as OpenSSL: false, verifies: true
#> 65 as OpenSSL: true, verifies: true
#> 128 as OpenSSL: false, verifies: true
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

npm install --silent --no-audit --no-fund --ignore-scripts unixcrypt@3.0.4 > npm.log
cat > try.mjs <<'JS'
import { execFileSync } from 'node:child_process';
import { encrypt, verify } from 'unixcrypt';
for (const length of [63, 64, 65, 128]) {
  const password = 'a'.repeat(length);
  const hash = encrypt(password, '$6$salt');
  const theirs = execFileSync('openssl', ['passwd', '-6', '-salt', 'salt', password], { encoding: 'utf8' }).trim();
  console.log(`${length} as OpenSSL: ${hash === theirs}, verifies: ${verify(password, hash)}`);
}
JS
node try.mjs | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
