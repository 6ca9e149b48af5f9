# What Prometheus of docker-compose.yml reads.
global:
  scrape_interval: 5s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: maroon-node
    static_configs:
      - targets: ["node-0:9100", "node-1:9100", "node-2:9100"]
  - job_name: maroon-gateway
    static_configs:
      - targets: ["gateway-0:5000", "gateway-1:5000"]
  - job_name: maroon-reader
    static_configs:
      - targets: ["reader:5100"]
  - job_name: etcd
    static_configs:
      - targets: ["etcd-0:2379", "etcd-1:2379", "etcd-2:2379"]
