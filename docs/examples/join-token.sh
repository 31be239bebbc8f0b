#!/usr/bin/env bash
# Creates exactly one join token, using any available replica, and prints the invitation. Requires curl and jq.
#
#   export QUORATE_ENDPOINTS="https://r1.example:8080 https://r2.example:8080" QUORATE_TOKEN=qrt_api_…
#   docs/examples/join-token.sh
#
# If the replicas use certificates from the cluster CA, set CURL_CA_BUNDLE=/path/to/ca.crt.
set -euo pipefail
endpoints=${QUORATE_ENDPOINTS:-http://127.0.0.1:8080}; endpoints=${endpoints//,/ }
token=${QUORATE_TOKEN:?set this to an API token with the admin role and the join-tokens scope}
# Retries with the same idempotency key return the same token on any replica. Set RUN_ID to reuse the key across runs.
key=${RUN_ID:-$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')}

# call METHOD PATH [BODY]: prints the first response. Returns 1 if the request is rejected, and 2 if no replica responds.
call() {
  local round endpoint answer status
  for round in 1 2 3 4 5; do
    for endpoint in $endpoints; do
      # Pass the token through a file descriptor, because other users on the host can see command-line arguments.
      answer=$(curl --silent --connect-timeout 1 --max-time 30 --config <(printf 'header = "Authorization: Bearer %s"\n' "$token") \
        --request "$1" --header "Idempotency-Key: $key" --header 'Content-Type: application/json' \
        ${3:+--data "$3"} --write-out '\n%{http_code}' "$endpoint$2") || continue
      status=${answer##*$'\n'}
      case $status in
        2??) printf '%s\n' "${answer%$'\n'*}"; return 0 ;;
        502 | 503 | 504) continue ;; # this replica is temporarily unavailable, so try the next one
        *) printf '%s\n' "${answer%$'\n'*}" >&2; return 1 ;;
      esac
    done
    sleep 1
  done
  printf 'cannot reach any replica: %s\n' "$endpoints" >&2
  return 2
}

call POST /v1/nodes/join-tokens '{"kind":"cluster","name":"example","ttl":"1h","maxUses":1}' | jq --raw-output .invitation
