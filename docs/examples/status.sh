#!/usr/bin/env bash
# Prints the cluster status from the first replica that responds. Requires curl.
#
#   export QUORATE_ENDPOINTS="https://r1.example:8080,https://r2.example:8080" QUORATE_TOKEN=qrt_api_…
#   docs/examples/status.sh | jq -r .quorum.summary
#
# If the replicas use certificates from the cluster CA, set CURL_CA_BUNDLE=/path/to/ca.crt.
set -euo pipefail
endpoints=${QUORATE_ENDPOINTS:-http://127.0.0.1:8080}
token=${QUORATE_TOKEN:?set this to an API token with the viewer role}
for endpoint in ${endpoints//,/ }; do
  # Pass the token through a file descriptor, because other users on the host can see command-line arguments.
  curl --silent --show-error --fail-with-body --connect-timeout 1 --max-time 10 \
    --config <(printf 'header = "Authorization: Bearer %s"\n' "$token") "$endpoint/v1/cluster" && exit 0
done
printf 'cannot reach any replica: %s\n' "$endpoints" >&2
exit 69
