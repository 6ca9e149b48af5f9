{{- $node := dict "root" . "component" "node" "values" .Values.nodes }}
{{- $founders := (include "maroon.founding" . | fromYaml).founders }}
{{- if not .Values.etcd.endpoints }}
{{- fail "etcd.endpoints is empty; the chart does not install etcd, so list the URLs of its members" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  {{- include "maroon.metadata" $node | nindent 2 }}
spec:
  clusterIP: None
  # Nodes become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector:
    {{- include "maroon.selector" $node | nindent 4 }}
  ports:
    - {name: admin, port: 9100, targetPort: admin}
---
# A node that is not ready may still count toward the quorum, so the budget protects it too.
{{ include "maroon.disruptionBudget" (merge (dict "unhealthy" "IfHealthyBudget") $node) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "maroon.metadata" $node | nindent 2 }}
spec:
  replicas: {{ .Values.nodes.replicas }}
  serviceName: {{ include "maroon.fullname" . }}-node
  # In order, the first pod would wait for a quorum forever.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "maroon.selector" $node | nindent 6 }}
  template:
    metadata:
      {{- include "maroon.podMetadata" $node | nindent 6 }}
    spec:
      {{- include "maroon.podSettings" $node | nindent 6 }}
      {{- include "maroon.placement" $node | nindent 6 }}
      terminationGracePeriodSeconds: 30
      {{- include "maroon.zoneContainer" $node | nindent 6 }}
      containers:
        - name: node
          {{- include "maroon.containerSettings" $node | nindent 10 }}
          command: [maroon-node]
          {{- include "maroon.args" $node | nindent 10 }}
          env:
            - name: MAROON_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            # A node registers its pod's address, because DNS caches keep the previous one for a while after a restart.
            - name: MAROON_ADDRESS
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: MAROON_ADVERTISE, value: /ip4/$(MAROON_ADDRESS)/udp/3000}
            - {name: MAROON_ADMIN_ADVERTISE, value: "$(MAROON_ADDRESS):9100"}
            - {name: MAROON_ADMIN, value: "0.0.0.0:9100"}
            - name: MAROON_NODES
              value: {{ include "maroon.nodeList" (dict "root" . "count" $founders "format" "/dns4/%s/udp/3000") }}
            - {name: MAROON_CLUSTER, value: {{ quote .Values.cluster.name }}}
            {{- with .Values.cluster.partition }}
            - {name: MAROON_PARTITION, value: {{ quote . }}}
            {{- end }}
            - {name: MAROON_DURABILITY, value: {{ .Values.cluster.durability }}}
            - {name: MAROON_FABRIC, value: udp}
            - {name: MAROON_HUGEPAGES, value: "off"}
            - {name: MAROON_ETCD_ENDPOINTS, value: {{ join "," .Values.etcd.endpoints | quote }}}
            {{- with .Values.etcd.credentialsSecret }}
            - name: MAROON_ETCD_USER
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: username}}
            - name: MAROON_ETCD_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}
            {{- end }}
            {{- include "maroon.stateEnv" . | nindent 12 }}
            {{- include "maroon.env" $node | trim | nindent 12 }}
          ports:
            - {name: admin, containerPort: 9100}
            - {name: gateways, containerPort: 3000, protocol: UDP}
            - {name: consensus, containerPort: 13000, protocol: UDP}
            - {name: fetch, containerPort: 23000, protocol: UDP}
          {{- include "maroon.probes" (merge (dict "port" "admin") $node) | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/maroon}
            {{- include "maroon.volumeMounts" $node | nindent 12 }}
      volumes:
        {{- include "maroon.volumes" $node | nindent 8 }}
  {{- include "maroon.claimTemplates" $node | nindent 2 }}
