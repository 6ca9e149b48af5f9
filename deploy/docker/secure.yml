# Overrides docker-compose.yml when SECURE=1: nodes, gateways, the reader and Prometheus get identities.
# compose.sh generates them, and copies each into a directory of its own, so that no service sees ca.key or another role's key.
# Health checks need no identity: /readyz is also served over plain HTTP.
# Nodes and the reader share a token, with which a user of the console signs in and acts.
x-node: &node
  labels: {maroon.secure: "1"}
  environment: &with-token {MAROON_IDENTITY_FILE: /etc/maroon/identity/identity.pem, MAROON_ADMIN_TOKEN_FILE: /etc/maroon/identity/token}
  volumes: ["./.maroon/compose/${COMPOSE_PROJECT_NAME}/mounts/node:/etc/maroon/identity:ro"]

x-gateway: &gateway
  environment: {MAROON_IDENTITY_FILE: /etc/maroon/identity/identity.pem}
  volumes: ["./.maroon/compose/${COMPOSE_PROJECT_NAME}/mounts/gateway:/etc/maroon/identity:ro"]

services:
  node-0: *node
  node-1: *node
  node-2: *node
  gateway-0: *gateway
  gateway-1: *gateway
  reader:
    environment: *with-token
    volumes: ["./.maroon/compose/${COMPOSE_PROJECT_NAME}/mounts/reader:/etc/maroon/identity:ro"]
  prometheus:
    volumes:
      - ./deploy/docker/prometheus-secure.yml:/etc/maroon/prometheus.yml:ro
      - ./.maroon/compose/${COMPOSE_PROJECT_NAME}/mounts/prometheus:/etc/maroon/identity:ro
