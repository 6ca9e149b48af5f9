# docs/how-to/kubernetes.md explains how to install, scale and upgrade. Only image.repository and etcd.endpoints are required.
# FULLNAME below is the release's name, followed by "-maroon" unless it already contains "maroon".

# Replaces FULLNAME in the names of all objects. FULLNAME can have at most 25 characters.
fullnameOverride: ""

image:
  # The image from `make image`, in a registry that the cluster can reach.
  repository: ""
  # If empty, the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# These cannot change after the installation.
cluster:
  # The name in the identities, and in the etcd prefix /maroon/NAME/. Clusters that share an etcd need different names.
  name: main
  # The number of this partition, from 0 to 15. Each partition is a release of its own.
  partition: 0
  # disk or memory.
  durability: disk
  # Whether to serve the built-in demo bank, to which any client can write.
  demoBank: false

etcd:
  # For example [https://etcd-0.etcd:2379, https://etcd-1.etcd:2379, https://etcd-2.etcd:2379].
  endpoints: []
  # A Secret with ca.crt, if the system's CAs do not cover etcd.
  caSecret: ""
  # A Secret with tls.crt and tls.key, if etcd requires a client certificate.
  clientCertificateSecret: ""
  # A Secret with username and password, if etcd requires a user.
  credentialsSecret: ""

security:
  # If false, anyone who reaches a node's pod can read and change all data.
  enabled: true
  # The key of the PEM file in each identity's Secret. If empty, the Secrets hold tls.key, tls.crt and ca.crt, as from cert-manager.
  identityKey: identity.pem
  # Names of the Secrets. If empty, FULLNAME-node-identity, FULLNAME-gateway-identity, and so on.
  identitySecrets:
    node: ""
    gateway: ""
    # For the Jobs that change the membership.
    scaler: ""
    reader: ""
  # A Secret with the key `token`: the admin token of the nodes and the reader, with which users sign in to the console.
  # A reader needs it if security is off.
  tokenSecret: ""

zones:
  # Spreads pods across zones, and sets each node's and gateway's `zone` to that of its host. This creates a ClusterRole that can
  # get Node objects. Turn it off if the hosts have no zone label, or the nodes' pods stay Pending.
  enabled: true
  label: topology.kubernetes.io/zone

# The object store for dumps. Without a URL, the cluster has no backups.
store:
  # s3://BUCKET/PREFIX
  url: ""
  # If empty, AWS.
  endpoint: ""
  region: ""
  pathStyle: false
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. For web identity, use serviceAccount.annotations instead.
  credentialsSecret: ""
  # A Secret with the key `key`: 64 hex digits that encrypt the dumps.
  dumpKeySecret: ""

# The service account of nodes, gateways and readers.
serviceAccount:
  annotations: {}

# For all pods. The image's user is 990.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 990
  runAsGroup: 990
  fsGroup: 990
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

nodes:
  # The number of voters: 1, 3, 5 or 7. Change it with `helm upgrade`, never with `kubectl scale`.
  replicas: 3
  # The number of nodes with which the cluster was created. If 0, the chart remembers it in the ConfigMap FULLNAME-cluster. Set it if
  # you render the chart without access to the cluster, as `helm template` does.
  founders: 0
  # required: one node per host. preferred: nodes share a host if they must.
  antiAffinity: required
  # Neither can change after the installation. An empty class selects the default one.
  storage:
    className: ""
    size: 20Gi
  # Size the memory as docs/how-to/size.md describes. A CPU limit would stall commits whenever it throttles the leader.
  resources:
    requests:
      cpu: "1"
      memory: 2Gi
    limits:
      memory: 2Gi
  # How long a start may take, including the journal replay and any wait for etcd.
  startupTimeoutSeconds: 3600
  # More keys from docs/reference/configuration.md, such as `dump-interval-s: 300`. They become flags, so keep secrets out.
  config: {}
  # The rest is passed to Kubernetes as it is.
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

gateways:
  replicas: 2
  antiAffinity: preferred
  service:
    type: ClusterIP
    port: 5000
    annotations: {}
  # With an Ingress and a ClusterIP Service, the gateways believe X-Forwarded-Proto from all private networks, but no
  # X-Forwarded-For. Set `http-trusted-proxies` in `config` to the controller's network, so that they learn the clients' addresses.
  ingress:
    # Host names that lead to the gateways, such as "p{partition}.bank.example.com". A name without {partition} leads to
    # partition 0, so all partitions can share one list. If empty, the chart creates no Ingress.
    hosts: []
    # If empty, the default class.
    className: ""
    # A Secret with tls.crt and tls.key, with which the ingress controller serves HTTPS.
    tlsSecret: ""
    # Makes the controller use HTTP/2 to the gateways, as gRPC requires. The WebSocket /v1/monitor may then not pass the Ingress.
    grpc: false
    annotations: {}
  # A Secret with tls.crt and tls.key. If set, the gateways accept only HTTPS.
  tlsSecret: ""
  # A Secret with auth.conf (docs/reference/auth-file.md) and the files that it names, mounted at /etc/maroon/auth.
  # Without it, anyone who reaches a gateway can call every method.
  authSecret: ""
  # A Secret with outside.conf (docs/how-to/call-external-services.md) and the files that it names, mounted at /etc/maroon/outside.
  outsideSecret: ""
  # How long a terminating gateway keeps accepting calls, while load balancers remove it.
  # It then waits for its external calls, for at most `drain-s` in `config`. The pod's grace period covers both.
  drainSeconds: 5
  resources:
    requests:
      cpu: 500m
      memory: 1Gi
    limits:
      memory: 1Gi
  startupTimeoutSeconds: 120
  config: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

# The workers that run actions (docs/how-to/run-actions.md). The first four keys of an entry are required.
workers: []
#  - name: shop
#    # The services with (maroon.actions) that the worker runs.
#    services: [shop.v1.Actions]
#    # Built with deploy/docker/worker.Dockerfile.
#    image: example/shop-worker:1.4.0
#    # A Secret with the key `secret`. Gateways send its first line, and the worker accepts a second one too.
#    secret: shop-worker
#    # A Secret whose keys become the worker's environment variables. With an auth-file, `app` needs MAROON_WORKER_API_KEY.
#    envSecret: shop-credentials
#    # Where route actions call methods. The default is the gateways' Service, which their certificate must then name.
#    gatewayUrl: https://api.shop.example
#    replicas: 2
#    # Adds an autoscaler that aims at 70 % of the requested CPU, with at least `replicas` pods.
#    maxReplicas: 10
#    resources: {requests: {cpu: 500m, memory: 256Mi}}
#    # More keys for the services' sections of the outside-file.
#    config: {at-once: 100}
#    # Also serviceAccountName, and the keys from extraEnv to priorityClassName that gateways have.

# SQL, the change feed and the console.
reader:
  enabled: false
  service:
    type: ClusterIP
    port: 5100
    annotations: {}
  storage:
    className: ""
    size: 20Gi
  resources:
    requests:
      cpu: 500m
      memory: 2Gi
    limits:
      memory: 2Gi
  startupTimeoutSeconds: 3600
  config: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

# The Jobs that change the membership before and after an upgrade or rollback.
scaler:
  # The limit for each Job. It must cover a new node's catch-up, and so must Helm's --timeout.
  timeoutSeconds: 1800
  # Passes --force to `maroonctl member`, for example to accept voters in only two zones.
  force: false
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      memory: 256Mi
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
