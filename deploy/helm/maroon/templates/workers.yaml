{{- with .Values.workers }}
# Part of the gateways' outside-file. They reload it when it changes.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "maroon.metadata" (dict "root" $ "component" "workers") | nindent 2 }}
data:
  workers.conf: |
    {{- range $worker := . }}
    {{- range .services }}
    [{{ . }}]
    url = http://{{ include "maroon.fullname" $ }}-worker-{{ $worker.name }}:7000
    header = Authorization: Bearer ${file:/etc/maroon/worker-{{ $worker.name }}/secret}
    {{- range $key, $value := $worker.config }}
    {{ $key }} = {{ kindIs "float64" $value | ternary (int64 $value) $value }}
    {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
{{- $gatewayUrl := printf "%s://%s-gateway:%v" (empty .Values.gateways.tlsSecret | ternary "http" "https") (include "maroon.fullname" .) .Values.gateways.service.port }}
{{- range .Values.workers }}
{{- $values := merge (deepCopy .) (dict "podAnnotations" dict "service" (dict "type" "ClusterIP" "port" 7000)) }}
{{- $worker := dict "root" $ "component" (print "worker-" .name) "values" $values }}
---
{{ include "maroon.service" $worker }}
---
{{ include "maroon.disruptionBudget" (merge (dict "unhealthy" "AlwaysAllow") $worker) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "maroon.metadata" $worker | nindent 2 }}
spec:
  {{- if not .maxReplicas }}
  replicas: {{ dig "replicas" 2 . }}
  {{- end }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      {{- include "maroon.selector" $worker | nindent 6 }}
  template:
    metadata:
      {{- include "maroon.podMetadata" $worker | nindent 6 }}
    spec:
      {{- include "maroon.podSettings" $worker | nindent 6 }}
      {{- include "maroon.placement" $worker | nindent 6 }}
      # A worker exits when its running actions have ended, which can take ten minutes.
      terminationGracePeriodSeconds: 620
      containers:
        - name: {{ $worker.component }}
          {{- include "maroon.containerSettings" $worker | nindent 10 }}
          env:
            - {name: MAROON_WORKER_LISTEN, value: "0.0.0.0:7000"}
            - {name: MAROON_WORKER_SECRET_FILE, value: /etc/maroon/worker/secret}
            - {name: MAROON_WORKER_GATEWAY_URL, value: {{ .gatewayUrl | default $gatewayUrl | quote }}}
            {{- with .extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .envSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: api, containerPort: 7000}
          # TCP, because a worker that is computing answers no request.
          startupProbe: {tcpSocket: {port: api}, periodSeconds: 1, failureThreshold: 120}
          livenessProbe: {tcpSocket: {port: api}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          volumeMounts:
            {{- include "maroon.volumeMounts" $worker | nindent 12 }}
      volumes:
        {{- include "maroon.volumes" $worker | nindent 8 }}
{{- if .maxReplicas }}
{{- if not (dig "resources" "requests" "cpu" "" .) }}
{{- fail (printf "the worker %s has maxReplicas, so it needs resources.requests.cpu, against which the autoscaler measures" .name) }}
{{- end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "maroon.metadata" $worker | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ include "maroon.fullname" $ }}-{{ $worker.component }}}
  minReplicas: {{ dig "replicas" 2 . }}
  maxReplicas: {{ .maxReplicas }}
  metrics:
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: 70}}
{{- end }}
{{- end }}
