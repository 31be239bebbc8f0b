#!/usr/bin/env bash
# unixcrypt 3.0.4 (npm) computes a hash that Linux does not accept for a password of 64 or 128 bytes. For example, 32
# random bytes in hexadecimal are a 64-byte password.
#
# Expected: The library computes the same SHA-512 crypt hash as OpenSSL and /etc/shadow for every password length.
# Observed: The hash differs if the password's length is a multiple of the digest's length. The library's own verify()
#           accepts the hash, so the problem appears only at the first login.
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
