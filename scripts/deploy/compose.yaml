# A secure three-node cluster on one machine. See docs/operations/deploy.md.
name: meridian

x-node: &node
  image: meridian
  pull_policy: never
  # A decommissioned node exits with status 0, and stays down.
  restart: on-failure
  # --drain-grace, and time to transfer the leases.
  stop_grace_period: 40s
  # A node sizes its caches from this limit.
  mem_limit: 2g
  ulimits:
    # At most the hard limit of an engine that cannot raise its own.
    nofile: ${MERIDIAN_OPEN_FILES:-65536}

services:
  node1:
    <<: *node
    command: >-
      start --certs-dir=/certs --join=node1:7433,node2:7433,node3:7433 --advertise-addr=node1:7433
      --sql-addr=0.0.0.0:7432 --rpc-addr=0.0.0.0:7433 --http-addr=0.0.0.0:7480
    ports: ["127.0.0.1:7432:7432", "127.0.0.1:7480:7480"]
    volumes: ["data1:/var/lib/meridian", "certs:/certs:ro"]

  node2:
    <<: *node
    command: >-
      start --certs-dir=/certs --join=node1:7433,node2:7433,node3:7433 --advertise-addr=node2:7433
      --sql-addr=0.0.0.0:7432 --rpc-addr=0.0.0.0:7433 --http-addr=0.0.0.0:7480
    ports: ["127.0.0.1:7433:7432", "127.0.0.1:7481:7480"]
    volumes: ["data2:/var/lib/meridian", "certs:/certs:ro"]

  node3:
    <<: *node
    command: >-
      start --certs-dir=/certs --join=node1:7433,node2:7433,node3:7433 --advertise-addr=node3:7433
      --sql-addr=0.0.0.0:7432 --rpc-addr=0.0.0.0:7433 --http-addr=0.0.0.0:7480
    ports: ["127.0.0.1:7434:7432", "127.0.0.1:7482:7480"]
    volumes: ["data3:/var/lib/meridian", "certs:/certs:ro"]

  # For commands: docker compose run --rm cli …. Only this service sees the CA's key.
  cli:
    image: meridian
    pull_policy: never
    profiles: [cli]
    environment:
      MERIDIAN_CERTS_DIR: /certs
    volumes: ["certs:/certs", "ca:/ca"]

volumes:
  ca:
  certs:
  data1:
  data2:
  data3:
