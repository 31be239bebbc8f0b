#!/usr/bin/env bash
# @peculiar/x509 3.1.0 (npm) writes certificate revocation lists in a PEM format that OpenSSL cannot read.
#
# Expected: `openssl crl` accepts the result of toString('pem'), just as OpenSSL accepts the library's certificates and
#           certificate requests.
# Observed: The PEM label is "CRL", but RFC 7468, section 6, specifies "X509 CRL". OpenSSL finds nothing to decode. The
#           encoded bytes are correct: OpenSSL reads the same file after the label is replaced. The library reads both
#           labels, so a round trip through the library does not reveal the problem.
# Output:
#> -----BEGIN CRL-----
#> openssl: refused
#> openssl, label exchanged: read
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

npm install --silent --no-audit --no-fund --ignore-scripts @peculiar/x509@3.1.0 reflect-metadata@0.2.2 > npm.log
cat > try.mjs <<'JS'
import 'reflect-metadata';
import { webcrypto } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { X509Crl, X509CrlGenerator, cryptoProvider } from '@peculiar/x509';

cryptoProvider.set(webcrypto);
const signingAlgorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const { privateKey } = await webcrypto.subtle.generateKey(signingAlgorithm, true, ['sign', 'verify']);
const list = await X509CrlGenerator.create({ issuer: 'CN=Example', signingAlgorithm, signingKey: privateKey });
writeFileSync('list.pem', `${list.toString('pem')}\n`);
new X509Crl(list.toString('pem')); // The library parses its own output without an error.
JS
node try.mjs
reads() { openssl crl -noout 2> openssl.log && echo read || echo refused; }
{
  head -n 1 list.pem
  echo "openssl: $(reads < list.pem)"
  echo "openssl, label exchanged: $(sed 's/ CRL-/ X509 CRL-/' list.pem | reads)"
} | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
