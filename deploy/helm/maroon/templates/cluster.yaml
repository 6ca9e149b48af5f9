# What the cluster was created with. Like the claims, it survives `helm uninstall`.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "maroon.metadata" (dict "root" . "component" "cluster") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  {{- include "maroon.founding" . | nindent 2 }}
---
# The current nodes. Gateways and the reader read this when they start, so a change restarts nothing.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "maroon.metadata" (dict "root" . "component" "seeds") | nindent 2 }}
data:
  node-urls: {{ include "maroon.nodeList" (dict "root" . "count" .Values.nodes.replicas "format" "/dns4/%s/udp/3000") }}
  admin: {{ include "maroon.nodeList" (dict "root" . "count" .Values.nodes.replicas "format" "%s:9100") }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "maroon.metadata" (dict "root" . "component" "server") | nindent 2 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- if .Values.zones.enabled }}
{{- $name := printf "maroon:%s:%s:zone" .Release.Namespace (include "maroon.fullname" .) }}
{{- $labels := (include "maroon.metadata" (dict "root" . "component" "server") | fromYaml).labels }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- toYaml $labels | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- toYaml $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "maroon.fullname" . }}-server
    namespace: {{ quote .Release.Namespace }}
{{- end }}
