#!/usr/bin/env bash
# Signs in with the CLI, shows the cluster status, creates an API token and signs out.
# Requires quorate on PATH and the variables QUORATE_ENDPOINTS, QUORATE_CA_FINGERPRINT (sha256:…), QUORATE_USER and PASSWORD.
set -euo pipefail
# Use a temporary CLI context that is deleted when the script exits.
XDG_CONFIG_HOME=$(mktemp -d); export XDG_CONFIG_HOME
trap 'quorate logout > /dev/null 2>&1 || true; rm -rf "$XDG_CONFIG_HOME"' EXIT

printf '%s\n' "$PASSWORD" | quorate login --user "$QUORATE_USER" --password-stdin --ttl 15m
quorate account show
quorate cluster status
quorate token create --name 'made by sign-in.sh' --role viewer --ttl 1h --to "$XDG_CONFIG_HOME/token"
quorate --token-file "$XDG_CONFIG_HOME/token" cluster member list
quorate logout
