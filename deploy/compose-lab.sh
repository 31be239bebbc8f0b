#!/bin/sh
# The entry point of the replicas in docker-compose.yml.
#
#   compose-lab.sh first        creates the cluster, then prints the dashboard's URL and the first password
#   compose-lab.sh join NAME    joins that cluster on the first start
set -eu

print_welcome() {
  # Wait for the other replicas so that their logs do not bury the message, but print it even if one never joins.
  for _ in $(seq 90); do
    if quorate cluster status 2> /dev/null | grep -q '3 of 3 voters'; then break; fi
    sleep 2
  done
  until users=$(quorated user list --json 2> /dev/null); do sleep 2; done
  password='already set. To reset it: docker compose exec quorate-1 quorated user reset-password admin'
  if ! echo "$users" | grep -q '"userName"'; then
    # The password is temporary: the dashboard asks for a new one at the first sign-in.
    password=$(quorated init --user admin --json | sed -n 's/.*"password":"\([^"]*\)".*/\1/p')
  fi
  cat << MESSAGE

========================================================================
The Quorate lab is running.

  Dashboard: $QUORATE_LISTENERS__PUBLIC__ADVERTISE_URL
  User:      admin
  Password:  ${password:-not created. Run: docker compose exec quorate-1 quorated init --user admin}

Your browser warns about the certificate, which the lab's own CA issued.
========================================================================

MESSAGE
}

# The first replica's admin socket is mounted at /first, and whoever can write to it can create a join token.
join_cluster() {
  until quorate --socket /first/admin.sock cluster events 2> /dev/null | grep -q replica.started; do sleep 1; done
  invitation=$(quorate --socket /first/admin.sock host add --json | sed 's/.*"invitation":"\([^"]*\)".*/\1/')
  quorated join --no-restart --name "$1" --invite "$invitation"
}

if [ "$1" = first ]; then
  print_welcome &
elif ! grep -qs cluster_join /etc/quorate/quorate.yaml /etc/quorate/api.yaml; then
  join_cluster "$2"
fi
exec quorated serve
