{{- if .Values.reader.enabled }}
{{- $reader := dict "root" . "component" "reader" "values" .Values.reader }}
{{- $name := include "maroon.fullname" . }}
{{- if not (or .Values.security.enabled .Values.security.tokenSecret) }}
{{- fail "a reader serves all data, so it needs security.enabled or security.tokenSecret" }}
{{- end }}
{{- include "maroon.service" $reader }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "maroon.metadata" $reader | nindent 2 }}
spec:
  replicas: 1
  serviceName: {{ $name }}-reader
  # Lets an upgrade replace a pod that is not ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "maroon.selector" $reader | nindent 6 }}
  template:
    metadata:
      {{- include "maroon.podMetadata" $reader | nindent 6 }}
    spec:
      {{- include "maroon.podSettings" $reader | nindent 6 }}
      terminationGracePeriodSeconds: 30
      containers:
        - name: reader
          {{- include "maroon.containerSettings" $reader | nindent 10 }}
          command: [maroon-reader]
          {{- include "maroon.args" $reader | nindent 10 }}
          env:
            - name: MAROON_ADMIN
              valueFrom: {configMapKeyRef: {name: {{ $name }}-seeds, key: admin}}
            - {name: MAROON_LISTEN, value: "0.0.0.0:5100"}
            {{- if not .Values.gateways.tlsSecret }}
            - {name: MAROON_GATEWAY, value: "{{ $name }}-gateway:{{ .Values.gateways.service.port }}"}
            {{- end }}
            {{- include "maroon.stateEnv" . | nindent 12 }}
            {{- include "maroon.env" $reader | trim | nindent 12 }}
          ports:
            - {name: api, containerPort: 5100}
          {{- include "maroon.probes" (merge (dict "port" "api") $reader) | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/maroon}
            {{- include "maroon.volumeMounts" $reader | nindent 12 }}
      volumes:
        {{- include "maroon.volumes" $reader | nindent 8 }}
  {{- include "maroon.claimTemplates" $reader | nindent 2 }}
{{- end }}
