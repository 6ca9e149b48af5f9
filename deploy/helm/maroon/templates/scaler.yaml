{{- /* The Jobs that run scripts/scale.sh. Their account and its permissions are hooks too, and exist only while a Job needs them. */}}
{{- $scaler := dict "root" . "component" "scaler" "values" .Values.scaler }}
{{- $name := include "maroon.fullname" . }}
{{- $before := "pre-upgrade,pre-rollback" }}
{{- $after := "post-upgrade,post-rollback" }}
{{- define "maroon.hook" -}}
annotations:
  helm.sh/hook: {{ .events }}
  helm.sh/hook-weight: {{ quote .weight }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- $preparation := include "maroon.hook" (dict "events" (print $before "," $after) "weight" -1) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "maroon.metadata" $scaler | nindent 2 }}
  {{- $preparation | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "maroon.metadata" $scaler | nindent 2 }}
  {{- $preparation | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ $name }}-node]
    verbs: [get]
  {{- range $resource, $prefix := dict "pods" "" "persistentvolumeclaims" "data-" }}
  - apiGroups: [""]
    resources: [{{ $resource }}]
    resourceNames:
      {{- range until (int $.Values.nodes.replicas) }}
      - {{ $prefix }}{{ $name }}-node-{{ . }}
      {{- end }}
    verbs: [get, delete]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "maroon.metadata" $scaler | nindent 2 }}
  {{- $preparation | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-scaler
subjects:
  - kind: ServiceAccount
    name: {{ $name }}-scaler
    namespace: {{ quote .Release.Namespace }}
{{- range $step, $events := dict "resize" $before "promote" $after }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "maroon.metadata" (merge (dict "suffix" $step) $scaler) | nindent 2 }}
  {{- include "maroon.hook" (dict "events" $events "weight" 0) | nindent 2 }}
spec:
  activeDeadlineSeconds: {{ int $.Values.scaler.timeoutSeconds }}
  backoffLimit: 3
  template:
    metadata:
      {{- include "maroon.podMetadata" $scaler | nindent 6 }}
    spec:
      {{- include "maroon.podSettings" $scaler | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: scaler
          {{- include "maroon.containerSettings" $scaler | nindent 10 }}
          {{- include "maroon.script" (dict "root" $ "script" "scale.sh") | nindent 10 }}
          args: [{{ $step }}]
          env:
            - {name: NAMESPACE, value: {{ quote $.Release.Namespace }}}
            - {name: STATEFUL_SET, value: {{ $name }}-node}
            - {name: REPLICAS, value: {{ quote $.Values.nodes.replicas }}}
            - {name: FORCE, value: {{ $.Values.scaler.force | ternary "--force" "" | quote }}}
            - {name: MAROON_CLUSTER, value: {{ quote $.Values.cluster.name }}}
            {{- include "maroon.env" $scaler | trim | nindent 12 }}
          volumeMounts:
            {{- include "maroon.volumeMounts" $scaler | nindent 12 }}
      volumes:
        {{- include "maroon.volumes" $scaler | nindent 8 }}
{{- end }}
