# Three replicas on one machine. The first begins a cluster, the others join it, as hosts do.
#
#   npm run package && docker load -i .quorate/packages/quorate-image-*.tar
#   docker compose up --wait
#   docker compose exec quorate-1 quorate cluster status
#   docker compose exec quorate-1 quorated init --user ada      # the first administrator
#
# Dashboards: https://127.0.0.1:8081, :8082 and :8083. Stop one with "docker compose stop quorate-2" and watch.
# Valid for Compose v2 and for docker-compose 1.29.

x-replica: &replica
  image: quorate
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Longer than the daemon takes to hand leadership over and stop etcd.
  stop_grace_period: 60s
  healthcheck:
    test: ["CMD", "node", "/usr/lib/quorate/healthcheck.mjs"]
    interval: 5s
    timeout: 5s
    start_period: 60s

x-joiner: &joiner
  <<: *replica
  # Started, not healthy: from the second start on, the first one has no quorum without these.
  depends_on: [quorate-1]
  entrypoint: ["sh", "-ec"]
  # Once, before its first start. The first replica gives the invitation to whoever may write to its admin socket.
  command:
    - |
      if [ ! -e /etc/quorate/quorate.yaml ]; then
        until quorate --socket /first/admin.sock cluster events 2> /dev/null | grep -q replica.started; do sleep 1; done
        invitation=$$(quorate --socket /first/admin.sock cluster join-token create --json | sed 's/.*"invitation":"\([^"]*\)".*/\1/')
        quorated join --no-restart --name "$$REPLICA" --invite "$$invitation"
      fi
      exec quorated serve

services:
  quorate-1:
    <<: *replica
    environment:
      QUORATE_ETCD__NAME: quorate-1
      QUORATE_LISTENERS__ADMIN_SOCKET__PATH: /run/quorate/admin.sock
      QUORATE_LISTENERS__PUBLIC__ADVERTISE_URL: https://127.0.0.1:8081
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["data-1:/var/lib/quorate", "first:/run/quorate"]
    networks:
      cluster:
        ipv4_address: 172.31.250.11

  quorate-2:
    <<: *joiner
    environment:
      REPLICA: quorate-2
      QUORATE_LISTENERS__PUBLIC__ADVERTISE_URL: https://127.0.0.1:8082
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["data-2:/var/lib/quorate", "first:/first"]
    networks:
      cluster:
        ipv4_address: 172.31.250.12

  quorate-3:
    <<: *joiner
    environment:
      REPLICA: quorate-3
      QUORATE_LISTENERS__PUBLIC__ADVERTISE_URL: https://127.0.0.1:8083
    ports: ["127.0.0.1:8083:8080"]
    volumes: ["data-3:/var/lib/quorate", "first:/first"]
    networks:
      cluster:
        ipv4_address: 172.31.250.13

networks:
  cluster:
    ipam:
      config:
        - subnet: 172.31.250.0/24

volumes:
  first: {}
  data-1: {}
  data-2: {}
  data-3: {}
