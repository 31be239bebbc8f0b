#!/usr/bin/env bash
# node-forge 1.7.0 (npm) cannot open a default PKCS#12 file of OpenSSL 3 if its password is not ASCII.
#
# Expected: The password opens the file, either as a JavaScript string or after forge.util.encodeUtf8.
# Observed: Neither form works. The MAC needs the password in UTF-16 and PBES2 needs it in UTF-8, but the library passes
#           the same string to both. The same password works for a file with 3DES, which uses UTF-16 throughout.
# Output:
#> 3des, string: read
#> 3des, UTF-8: MAC rejected
#> aes, string: decryption failed
#> aes, UTF-8: MAC rejected
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

npm install --silent --no-audit --no-fund --ignore-scripts node-forge@1.7.0 > npm.log
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=example -keyout key.pem -out cert.pem 2> openssl.log
pack() { openssl pkcs12 -export -in cert.pem -inkey key.pem -passout pass:pässwort "$@"; }
pack -out aes
pack -out 3des -keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES
cat > try.cjs <<'JS'
const { asn1, pkcs12, util } = require('node-forge');
for (const file of ['3des', 'aes'])
  for (const [form, password] of [['string', 'pässwort'], ['UTF-8', util.encodeUtf8('pässwort')]]) {
    let result = 'read';
    try {
      pkcs12.pkcs12FromAsn1(asn1.fromDer(require('node:fs').readFileSync(file, 'latin1')), password);
    } catch ({ message }) {
      result = message.includes('MAC') ? 'MAC rejected' : 'decryption failed';
    }
    console.log(`${file}, ${form}: ${result}`);
  }
JS
node try.cjs | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
