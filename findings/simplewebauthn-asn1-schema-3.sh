#!/usr/bin/env bash
# @simplewebauthn/server 14.2.1 (npm) does not load if the project also depends on
# @peculiar/asn1-schema 3.3.1.
#
# Expected: npm installs both major versions, and each works.
# Observed: Version 3 takes the top of node_modules, so npm gives each dependency of SimpleWebAuthn its own copy of
#           version 2. Each copy has a separate registry of schemas, so one package does not find those of another.
#           With the same packages, the result depends on the order of installation.
# Output:
#> SimpleWebAuthn first: true
#> both at once: Cannot get schema for 'AlgorithmIdentifier' target
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > try.mjs <<'JS'
import { generateKeyPairSync, sign } from 'node:crypto';

const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
const { x, y } = publicKey.export({ format: 'jwk' });
const hex = (text) => Buffer.from(text, 'base64url').toString('hex');
const credentialPublicKey = new Uint8Array(Buffer.from(`a5010203262001215820${hex(x)}225820${hex(y)}`, 'hex'));
const data = new Uint8Array([1, 2, 3]);
const signature = new Uint8Array(sign('sha256', data, privateKey));
const verify = ({ verifySignature }) => verifySignature({ credentialPublicKey, data, signature });
console.log(await import('@simplewebauthn/server/helpers').then(verify).catch(({ message }) => message));
JS
add() { npm install --silent --no-audit --no-fund --ignore-scripts "$@"; }
try() { cp ../try.mjs .; echo "$1: $(node --no-warnings try.mjs)"; }
# A workspace can keep a version of its own below the top of node_modules.
prepare() {
  mkdir -p "$1/app" "$1/pki" && cd "$1"
  echo '{ "workspaces": ["app", "pki"] }' > package.json
  echo '{ "name": "app", "dependencies": { "@simplewebauthn/server": "14.2.1" } }' > app/package.json
  echo '{ "name": "pki" }' > pki/package.json
}
{
  (prepare first && add && add -w pki @peculiar/asn1-schema@3.3.1 && try 'SimpleWebAuthn first')
  (prepare both && cp ../first/pki/package.json pki && add && try 'both at once')
} | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
