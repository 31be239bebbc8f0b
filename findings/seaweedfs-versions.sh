#!/usr/bin/env bash
# SeaweedFS 4.18 changes an object's LastModified when its Object Lock is extended, and omits keys from listings that
# have several pages. A recovery "as of a time" that trusts either result loses objects.
#
# Expected: LastModified is the time of the upload, and both listings contain a.b/1, a/2 and a/3.
# Observed: LastModified is the time of the extension, and a.b/1 is missing. The script requires curl and micromamba.
# Output:
#> LastModified changed: yes
#> versions in pages of one: a/2 a/3
#> objects in pages of one: a/2 a/3
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
cd "$dir"
micromamba create -qy -p "$dir/env" --override-channels -c conda-forge seaweedfs=4.18 > install.log
echo '{"identities":[{"name":"anonymous","actions":["Admin","Read","Write","List"]}]}' > s3.json
env/bin/weed server -dir=. -ip=127.0.0.77 -s3 -s3.config=s3.json -master.volumeSizeLimitMB=64 -volume.max=32 \
  -volume.minFreeSpace=100MiB > log 2>&1 &
server=$!
trap 'kill -KILL "$server"; rm -rf "$dir"' EXIT
bucket=http://127.0.0.77:8333/bucket
request() { curl -sf --noproxy '*' --retry 120 --retry-delay 1 --retry-all-errors "$@"; }
field() { grep -o "<$1>[^<]*" | cut -d '>' -f 2; }

request -X PUT -H 'x-amz-bucket-object-lock-enabled: true' "$bucket"
for key in a.b/1 a/2 a/3; do request -X PUT -H 'content-type: text/plain' -d data "$bucket/$key"; done

before=$(request "$bucket?versions&prefix=a/2" | field LastModified)
sleep 2
until=$(date -u -d '+1 hour' +%FT%TZ)
request -X PUT -H 'content-type: application/xml' "$bucket/a/2?retention" \
  -d "<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>$until</RetainUntilDate></Retention>"
after=$(request "$bucket?versions&prefix=a/2" | field LastModified)
echo "LastModified changed: $([ "$before" = "$after" ] && echo no || echo yes)" | tee seen

# Prints the keys of all pages. The arguments are the query, and the parameter and the field of the position.
list() {
  local position='' page
  while page=$(request "$bucket?$1&prefix=a&max-keys=1&$2=$position"); do
    field Key <<<"$page" || true
    [ "$(field IsTruncated <<<"$page")" = true ] || break
    position=$(field "$3" <<<"$page")
  done | xargs
}
echo "versions in pages of one: $(list versions key-marker NextKeyMarker)" | tee -a seen
echo "objects in pages of one: $(list list-type=2 continuation-token NextContinuationToken)" | tee -a seen
diff <(sed -n 's/^#> //p' "$self") seen
