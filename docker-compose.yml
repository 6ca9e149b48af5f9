# Three etcd members, three nodes, two gateways, a reader, an S3-compatible store and Prometheus on this machine.
# `make run-compose`; settings in .env; docs/how-to/compose.md explains it. deploy/docker/memif.yml goes over it for the faster fabric.

x-common: &common
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging: &logging
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

# Capabilities of nodes and gateways, and why: NET_RAW opens the packet socket of the container's interface; NET_ADMIN lets
# the driver set that interface promiscuous. File capabilities of the programs hand them to a user who is not root, which
# no-new-privileges would forbid. Larger queues (queue-packets) may need `ulimits: {memlock: ...}`: the kernel locks them in memory.
x-maroon: &maroon
  image: ${MAROON_IMAGE}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  cap_add: [NET_RAW, NET_ADMIN]
  stop_grace_period: 15s
  tmpfs: ["/run/maroon:uid=990,gid=990,mode=0700", /tmp]
  logging: *logging

x-node: &node
  <<: *maroon
  command: [/usr/lib/maroon/packet/maroon-node]
  healthcheck:
    test: [CMD, curl, -fsS, -o, /dev/null, -m, "2", "http://127.0.0.1:9100/readyz"]
    interval: 5s
    timeout: 3s
    retries: 3
    start_period: 30s
  depends_on:
    etcd-0: {condition: service_healthy}
    etcd-1: {condition: service_healthy}
    etcd-2: {condition: service_healthy}

x-node-environment: &node-environment
  MAROON_NODES: /ip4/${NODE_0}/udp/3000,/ip4/${NODE_1}/udp/3000,/ip4/${NODE_2}/udp/3000
  MAROON_FABRIC: af_packet
  MAROON_INTERFACE: eth0
  MAROON_ETCD_ENDPOINTS: http://etcd-0:2379,http://etcd-1:2379,http://etcd-2:2379
  MAROON_HEARTBEAT_INTERVAL_US: 6000 # fewer packets at rest; a take-over waits for etcd longer than for this
  MAROON_PUBLISH_TICK_US: 1000000 # etcd shares the cores
  MAROON_DURABILITY: disk
  MAROON_STORE_URL: s3://${S3_BUCKET}/main
  MAROON_STORE_ENDPOINT: http://s3:9000
  MAROON_STORE_PATH_STYLE: "on"
  AWS_ACCESS_KEY_ID: ${S3_ACCESS_KEY_ID}
  AWS_SECRET_ACCESS_KEY: ${S3_SECRET_ACCESS_KEY}
  MAROON_ADMIN: 0.0.0.0:9100

x-gateway: &gateway
  <<: *maroon
  command: [/usr/lib/maroon/packet/maroon-gateway]
  stop_grace_period: 105s # the default drain-s, plus 15 s
  healthcheck:
    test: [CMD-SHELL, "curl -fsSk -o /dev/null -m 2 http$${MAROON_HTTP_CERTIFICATE_FILE:+s}://127.0.0.1:5000/readyz"]
    interval: 5s
    timeout: 3s
    retries: 3
    start_period: 30s
  depends_on: [node-0, node-1, node-2]

x-gateway-environment: &gateway-environment
  MAROON_NODE_URLS: /ip4/${NODE_0}/udp/3000,/ip4/${NODE_1}/udp/3000,/ip4/${NODE_2}/udp/3000
  MAROON_FABRIC: af_packet
  MAROON_INTERFACE: eth0
  MAROON_HTTP_ADDRESS: 0.0.0.0
  MAROON_OTLP_ENDPOINT: ${OTLP_ENDPOINT}

x-etcd: &etcd
  <<: *common
  image: ${ETCD_IMAGE}
  networks: [fabric]
  healthcheck:
    test: [CMD, etcdctl, endpoint, health]
    interval: 5s
    timeout: 3s
    retries: 3
    start_period: 20s

x-etcd-environment: &etcd-environment
  ETCDCTL_API: "3"
  ETCD_DATA_DIR: /var/lib/etcd
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: etcd-0=http://etcd-0:2380,etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380
  ETCD_INITIAL_CLUSTER_STATE: new
  ETCD_INITIAL_CLUSTER_TOKEN: ${COMPOSE_PROJECT_NAME}
  ETCD_LOG_LEVEL: warn

services:
  etcd-0:
    <<: *etcd
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd-0
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd-0:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd-0:2380
    volumes: ["etcd-0:/var/lib/etcd"]
  etcd-1:
    <<: *etcd
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd-1
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd-1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd-1:2380
    volumes: ["etcd-1:/var/lib/etcd"]
  etcd-2:
    <<: *etcd
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd-2
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd-2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd-2:2380
    volumes: ["etcd-2:/var/lib/etcd"]

  node-0:
    <<: *node
    environment:
      <<: *node-environment
      MAROON_INDEX: 0
      MAROON_ADDRESS: ${NODE_0}/${PREFIX_BITS}
      MAROON_ADMIN_ADVERTISE: ${NODE_0}:9100
    networks: {fabric: {ipv4_address: "${NODE_0}"}}
    ports: ["${PUBLISH_ADDRESS}:${NODE_0_ADMIN_PORT}:9100"]
    volumes: ["node-0:/var/lib/maroon"]
  node-1:
    <<: *node
    environment:
      <<: *node-environment
      MAROON_INDEX: 1
      MAROON_ADDRESS: ${NODE_1}/${PREFIX_BITS}
      MAROON_ADMIN_ADVERTISE: ${NODE_1}:9100
    networks: {fabric: {ipv4_address: "${NODE_1}"}}
    ports: ["${PUBLISH_ADDRESS}:${NODE_1_ADMIN_PORT}:9100"]
    volumes: ["node-1:/var/lib/maroon"]
  node-2:
    <<: *node
    environment:
      <<: *node-environment
      MAROON_INDEX: 2
      MAROON_ADDRESS: ${NODE_2}/${PREFIX_BITS}
      MAROON_ADMIN_ADVERTISE: ${NODE_2}:9100
    networks: {fabric: {ipv4_address: "${NODE_2}"}}
    ports: ["${PUBLISH_ADDRESS}:${NODE_2_ADMIN_PORT}:9100"]
    volumes: ["node-2:/var/lib/maroon"]

  gateway-0:
    <<: *gateway
    environment:
      <<: *gateway-environment
      MAROON_ADDRESS: ${GATEWAY_0}/${PREFIX_BITS}
    networks: {fabric: {ipv4_address: "${GATEWAY_0}"}}
    ports: ["${PUBLISH_ADDRESS}:${GATEWAY_0_PORT}:5000"]
  gateway-1:
    <<: *gateway
    environment:
      <<: *gateway-environment
      MAROON_ADDRESS: ${GATEWAY_1}/${PREFIX_BITS}
    networks: {fabric: {ipv4_address: "${GATEWAY_1}"}}
    ports: ["${PUBLISH_ADDRESS}:${GATEWAY_1_PORT}:5000"]

  # Its port is published, so it needs a token: `sh deploy/docker/compose.sh token` prints the one that the first start generates.
  reader:
    <<: *common
    image: ${MAROON_IMAGE}
    command:
      - sh
      - -ec
      - |
        [ -s "$$MAROON_ADMIN_TOKEN_FILE" ] || od -An -N24 -tx1 -w24 /dev/urandom | tr -d ' ' >"$$MAROON_ADMIN_TOKEN_FILE"
        exec maroon-reader
    environment:
      MAROON_ADMIN: ${NODE_0}:9100,${NODE_1}:9100,${NODE_2}:9100
      MAROON_ADMIN_TOKEN_FILE: /var/lib/maroon/token
      MAROON_LISTEN: 0.0.0.0:5100
      MAROON_GATEWAY: ${GATEWAY_0}:5000
      MAROON_OTLP_ENDPOINT: ${OTLP_ENDPOINT}
      MAROON_STORE_URL: s3://${S3_BUCKET}/main
      MAROON_STORE_ENDPOINT: http://s3:9000
      MAROON_STORE_PATH_STYLE: "on"
      AWS_ACCESS_KEY_ID: ${S3_ACCESS_KEY_ID}
      AWS_SECRET_ACCESS_KEY: ${S3_SECRET_ACCESS_KEY}
    stop_grace_period: 15s
    networks: [fabric]
    ports: ["${PUBLISH_ADDRESS}:${READER_PORT}:5100"]
    volumes: ["reader:/var/lib/maroon"]
    tmpfs: [/tmp]
    healthcheck:
      test: [CMD, curl, -fsS, -o, /dev/null, -m, "2", "http://127.0.0.1:5100/readyz"]
      interval: 5s
      timeout: 3s
      retries: 3
      start_period: 30s
    depends_on: [node-0, node-1, node-2]

  s3:
    <<: *common
    image: ${S3_IMAGE}
    # Without --no-vhost-buckets it takes its own name, "s3", for that of a bucket.
    command: [node, /usr/lib/s3/node_modules/.bin/s3rver, --directory, /data, --address, 0.0.0.0, --port, "9000", --silent,
      --no-vhost-buckets, --configure-bucket, "${S3_BUCKET}"]
    networks: [fabric]
    ports: ["${PUBLISH_ADDRESS}:${S3_PORT}:9000"]
    volumes: ["s3:/data"]
    tmpfs: [/tmp]
    healthcheck: # any answer will do: without credentials it is a refusal
      test: [CMD, curl, -sS, -o, /dev/null, -m, "2", "http://127.0.0.1:9000/"]
      interval: 5s
      timeout: 3s
      retries: 3
      start_period: 20s

  prometheus:
    <<: *common
    image: ${PROMETHEUS_IMAGE}
    networks: [fabric]
    ports: ["${PUBLISH_ADDRESS}:${PROMETHEUS_PORT}:9090"]
    volumes:
      - ./deploy/docker/prometheus.yml:/etc/maroon/prometheus.yml:ro
      - ./deploy/monitoring/alerts.yml:/etc/maroon/alerts.yml:ro
      - prometheus:/prometheus
    healthcheck:
      test: [CMD, curl, -fsS, -o, /dev/null, -m, "2", "http://127.0.0.1:9090/-/ready"]
      interval: 5s
      timeout: 3s
      retries: 3
      start_period: 20s

networks:
  fabric:
    driver: bridge
    ipam: {config: [{subnet: "${SUBNET}"}]}

volumes:
  etcd-0:
  etcd-1:
  etcd-2:
  node-0:
  node-1:
  node-2:
  reader:
  s3:
  prometheus:
