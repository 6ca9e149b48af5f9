# Replaces prometheus.yml when SECURE=1: Prometheus scrapes the nodes over TLS, with an identity that has the role `read`.
global:
  scrape_interval: 5s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: maroon-node
    scheme: https
    tls_config:
      ca_file: /etc/maroon/identity/identity.pem
      cert_file: /etc/maroon/identity/identity.pem
      key_file: /etc/maroon/identity/identity.pem
      server_name: main.maroon.internal
    static_configs:
      - targets: ["node-0:9100", "node-1:9100", "node-2:9100"]
  - job_name: maroon-gateway
    static_configs:
      - targets: ["gateway-0:5000", "gateway-1:5000"]
  - job_name: maroon-reader
    scheme: https
    tls_config:
      ca_file: /etc/maroon/identity/identity.pem
      cert_file: /etc/maroon/identity/identity.pem
      key_file: /etc/maroon/identity/identity.pem
    static_configs:
      - targets: ["reader:5100"]
  - job_name: etcd
    static_configs:
      - targets: ["etcd-0:2379", "etcd-1:2379", "etcd-2:2379"]
