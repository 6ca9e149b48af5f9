{{- $gateway := dict "root" . "component" "gateway" "values" .Values.gateways }}
{{- include "maroon.service" (merge (dict "scheme" (include "maroon.backendScheme" .)) $gateway) }}
---
{{ include "maroon.disruptionBudget" (merge (dict "unhealthy" "AlwaysAllow") $gateway) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "maroon.metadata" $gateway | nindent 2 }}
spec:
  replicas: {{ .Values.gateways.replicas }}
  strategy:
    {{- /* With one gateway per host, an additional pod may fit nowhere. */}}
    {{- $surge := eq .Values.gateways.antiAffinity "required" | ternary 0 1 }}
    rollingUpdate: {maxSurge: {{ $surge }}, maxUnavailable: {{ sub 1 $surge }}}
  selector:
    matchLabels:
      {{- include "maroon.selector" $gateway | nindent 6 }}
  template:
    metadata:
      {{- include "maroon.podMetadata" $gateway | nindent 6 }}
    spec:
      {{- include "maroon.podSettings" $gateway | nindent 6 }}
      {{- include "maroon.placement" $gateway | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.gateways.drainSeconds (dig "drain-s" 90 (.Values.gateways.config | default dict)) 25 }}
      {{- include "maroon.zoneContainer" $gateway | nindent 6 }}
      containers:
        - name: gateway
          {{- include "maroon.containerSettings" $gateway | nindent 10 }}
          command: [maroon-gateway]
          {{- include "maroon.args" $gateway | nindent 10 }}
          env:
            - name: MAROON_NODE_URLS
              valueFrom: {configMapKeyRef: {name: {{ include "maroon.fullname" . }}-seeds, key: node-urls}}
            - {name: MAROON_HTTP_ADDRESS, value: 0.0.0.0}
            - {name: MAROON_FABRIC, value: udp}
            - {name: MAROON_HUGEPAGES, value: "off"}
            {{- /* Any pod has a private address, so only X-Forwarded-Proto is believed: it merely stops DNS rebinding by browsers.
                   Through other types of Service, a browser can arrive with a host's private address. */}}
            {{- if and (include "maroon.lacksTrustedProxies" .) (eq .Values.gateways.service.type "ClusterIP") }}
            - {name: MAROON_HTTP_TLS_PROXIES, value: "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7"}
            {{- end }}
            {{- with compact (list (and .Values.gateways.outsideSecret "/etc/maroon/outside/outside.conf") (and .Values.workers "/etc/maroon/workers/workers.conf")) }}
            - {name: MAROON_OUTSIDE_FILE, value: {{ join "," . | quote }}}
            {{- end }}
            {{- include "maroon.env" $gateway | trim | nindent 12 }}
          ports:
            - {name: api, containerPort: 5000}
          {{- include "maroon.probes" (merge (dict "port" "api" "scheme" (empty .Values.gateways.tlsSecret | ternary "HTTP" "HTTPS")) $gateway) | nindent 10 }}
          lifecycle:
            preStop:
              sleep: {seconds: {{ .Values.gateways.drainSeconds }}}
          volumeMounts:
            {{- include "maroon.volumeMounts" $gateway | nindent 12 }}
            {{- if .Values.workers }}
            - {name: workers, mountPath: /etc/maroon/workers, readOnly: true}
            {{- end }}
      volumes:
        {{- include "maroon.volumes" $gateway | nindent 8 }}
        {{- if .Values.workers }}
        - {name: workers, configMap: {name: {{ include "maroon.fullname" . }}-workers}}
        {{- end }}
