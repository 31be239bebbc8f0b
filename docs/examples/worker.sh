#!/usr/bin/env bash
# A minimal external worker. It claims and completes jobs of the kind "text.shout", and exits when no more jobs arrive.
# Requires curl and jq.
#
#   export QUORATE_ENDPOINTS="https://r1.example:8080 https://r2.example:8080" QUORATE_TOKEN=qrt_api_…
#   docs/examples/worker.sh
#
# If the replicas use certificates from the cluster CA, set CURL_CA_BUNDLE=/path/to/ca.crt.
set -euo pipefail
read -r -a endpoints <<<"${QUORATE_ENDPOINTS//,/ }"

# post PATH JSON: prints the first response. If the request is rejected, the error is printed and the worker exits.
post() {
  local endpoint body status
  for endpoint in "${endpoints[@]}"; do
    body=$(curl -sS --max-time 75 -w '\n%{http_code}' -X POST "$endpoint/v1/workers$1" \
      -H "authorization: Bearer $QUORATE_TOKEN" -H 'content-type: application/json' -d "$2" 2>/dev/null) || continue
    status=${body##*$'\n'}
    body=${body%$'\n'*}
    [[ $status == 5* ]] && continue
    [[ $status == 2* ]] && { printf '%s' "$body"; return 0; }
    printf '%s\n' "$body" >&2
    return 1
  done
  echo 'cannot reach any replica' >&2
  return 1
}

worker=$(post '' "$(jq -n --arg name "$(uname -n)" '{name: $name, lease: 60}')" | jq -r .id)
while true; do
  # Wait up to two seconds for a job. A claim also renews the lease. For jobs that outlast the lease, call "/heartbeat" while they run.
  jobs=$(post "/$worker/claim" '{"kinds": ["text.shout"], "wait": 2, "holding": []}')
  [[ $(jq '.jobs | length' <<<"$jobs") == 0 ]] && break
  id=$(jq -r '.jobs[0].job.id' <<<"$jobs")
  fence=$(jq -r '.jobs[0].fence' <<<"$jobs")
  shout=$(jq -r '.jobs[0].job.payload.text | ascii_upcase' <<<"$jobs")
  post "/$worker/jobs/$id/complete" "$(jq -n --arg fence "$fence" --arg result "$shout" '{fence: $fence, result: $result}')" | jq -r '"\(.id) \(.phase) \(.result)"'
done
curl -sS -X DELETE "${endpoints[-1]}/v1/workers/$worker" -H "authorization: Bearer $QUORATE_TOKEN"
