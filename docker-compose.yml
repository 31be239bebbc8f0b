# A lab of three replicas on one host. The first replica creates a cluster, and the other two join it.
#
#   docker compose up        builds the image, starts the lab, and prints its URL and first password
#   docker compose exec quorate-1 quorate cluster status
#   docker compose down --volumes
#
# With "up --detach", read the password with "docker compose logs quorate-1". After updating the source, add --build.
# The dashboards are at https://127.0.0.1:8081, :8082 and :8083. The lab has no QEMU, so it does not run VMs.
# This file works with Compose v2 and with docker-compose 1.29.

x-replica: &replica
  build:
    context: .
    # Set BUILD_NETWORK=host if containers cannot reach the package registries.
    network: ${BUILD_NETWORK:-default}
    # The Dockerfile describes these. docker-compose 1.29 passes an unset variable as empty, so the default is repeated here.
    args:
      BASE_IMAGE: ${BASE_IMAGE:-node:26-bookworm-slim}
      ETCD_RELEASES_URL: ${ETCD_RELEASES_URL:-}
  entrypoint: ["sh", "/usr/lib/quorate/compose-lab.sh"]
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Longer than the daemon takes to transfer leadership and stop etcd.
  stop_grace_period: 60s
  healthcheck:
    test: ["CMD", "node", "/usr/lib/quorate/healthcheck.mjs"]
    interval: 5s
    timeout: 10s
    start_period: 180s

x-joiner: &joiner
  <<: *replica
  # Do not wait for quorate-1 to be healthy. After a restart, it needs the other replicas to reach quorum.
  depends_on: [quorate-1]

services:
  quorate-1:
    <<: *replica
    command: [first]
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
    command: [join, quorate-2]
    environment:
      QUORATE_LISTENERS__PUBLIC__ADVERTISE_URL: https://127.0.0.1:8082
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["data-2:/var/lib/quorate", "first:/first"]
    networks:
      cluster:
        ipv4_address: 172.31.250.12

  quorate-3:
    <<: *joiner
    command: [join, quorate-3]
    environment:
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
