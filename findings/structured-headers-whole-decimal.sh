#!/usr/bin/env bash
# structured-headers 2.1.0 (npm) omits the last digit when it serializes a decimal that is close to an integer.
#
# Expected: 2.0001 is rounded to three decimal places and serialized as "2.0", as RFC 9651, section 4.1.5, specifies.
# Observed: The result is "2.", which is not a valid structured field. The library's own parser rejects it. 2 and 2.001
#           are serialized correctly, so a measured value produces an invalid header about once in a thousand times.
# Output:
#> 2 "2"
#> 2.001 "2.001"
#> 2.0001 "2." refused when read back
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

npm install --silent --no-audit --no-fund --ignore-scripts structured-headers@2.1.0 > npm.log
cat > try.mjs <<'JS'
import { parseItem, serializeItem } from 'structured-headers';
for (const value of [2, 2.001, 2.0001]) {
  const field = serializeItem([value, new Map()]);
  let verdict = '';
  try { parseItem(field); } catch { verdict = ' refused when read back'; }
  console.log(`${value} "${field}"${verdict}`);
}
JS
node try.mjs | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
