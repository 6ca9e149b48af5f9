{{/*
Parts of pods. Each template takes a dict with root (the chart's context), component, and values (the component's values).
Nothing here may depend on nodes.replicas, or scaling would restart the pods.
*/}}

{{- define "maroon.podMetadata" -}}
labels:
  {{- include "maroon.selector" . | nindent 2 }}
  {{- with .values.podLabels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
annotations:
  {{- merge (dict "kubectl.kubernetes.io/default-container" .component) .values.podAnnotations | toYaml | nindent 2 }}
{{- end }}

{{- define "maroon.podSettings" -}}
# A Service's variables, such as MAROON_PORT, would be taken for configuration keys.
enableServiceLinks: false
automountServiceAccountToken: {{ eq .component "scaler" }}
{{- if hasPrefix "worker-" .component }}
serviceAccountName: {{ .values.serviceAccountName | default "default" | quote }}
{{- else }}
serviceAccountName: {{ include "maroon.fullname" .root }}-{{ eq .component "scaler" | ternary "scaler" "server" }}
{{- end }}
securityContext:
  {{- toYaml .root.Values.podSecurityContext | nindent 2 }}
{{- with .root.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick .values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "maroon.containerSettings" -}}
image: {{ .values.image | default (include "maroon.image" .root) | quote }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
resources:
  {{- toYaml (.values.resources | default dict) | nindent 2 }}
{{- end }}

{{/* Nodes must be spread, because a volume ties each to its zone. Gateways only prefer it, so that they can leave a failed zone. */}}
{{- define "maroon.placement" -}}
{{- $selector := dict "matchLabels" (include "maroon.selector" . | fromYaml) -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
affinity:
  podAntiAffinity:
    {{- if eq .values.antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      {{- list $term | toYaml | nindent 6 }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      {{- list (dict "weight" 100 "podAffinityTerm" $term) | toYaml | nindent 6 }}
    {{- end }}
{{- if .root.Values.zones.enabled }}
topologySpreadConstraints:
  - topologyKey: {{ quote .root.Values.zones.label }}
    maxSkew: 1
    whenUnsatisfiable: {{ eq .component "node" | ternary "DoNotSchedule" "ScheduleAnyway" }}
    nodeTaintsPolicy: Honor
    labelSelector:
      {{- toYaml $selector | nindent 6 }}
{{- end }}
{{- end }}

{{/* Also takes port, and optionally scheme. */}}
{{- define "maroon.probes" -}}
{{- $scheme := .scheme | default "HTTP" -}}
startupProbe:
  httpGet: {path: /healthz, port: {{ .port }}, scheme: {{ $scheme }}}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: {{ div .values.startupTimeoutSeconds 2 }}
livenessProbe:
  httpGet: {path: /healthz, port: {{ .port }}, scheme: {{ $scheme }}}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readyz, port: {{ .port }}, scheme: {{ $scheme }}}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 3
{{- end }}

{{/* Kubernetes expands $(NAME) in arguments and variables, and reduces $$ to $. */}}
{{- define "maroon.literal" -}}
{{ replace "$" "$$" . | quote }}
{{- end }}

{{/* The component's extra keys become flags, because a program refuses an unknown flag. */}}
{{- define "maroon.args" -}}
{{- $managed := splitList " " "address admin admin-advertise admin-token-file advertise applications arbiter auth-file cluster config consensus-nodes data-dir dump-key-file durability etcd-ca-file etcd-certificate-file etcd-endpoints etcd-key-file etcd-password etcd-user fabric http-address http-certificate-file http-key-file http-port hugepages identity-file index key-range listen node-urls nodes outside-file partition port store-endpoint store-path-style store-region store-url zone" -}}
{{- with .values.config -}}
args:
  {{- range $key, $value := . }}
  {{- if has $key $managed }}
  {{- fail (printf "the %s's config cannot set %s, because the chart controls that key; remove it, and see values.yaml" $.component $key) }}
  {{- else if kindIs "bool" $value }}
  {{- $value = ternary "on" "off" $value }}
  {{- else if kindIs "float64" $value }}
  {{- $value = int64 $value }}
  {{- end }}
  - {{ include "maroon.literal" (printf "--%s=%v" $key $value) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The Secrets that a component mounts, as YAML: from a directory in /etc/maroon to the Secret's name and the keys to mount (default: all). */}}
{{- define "maroon.secrets" -}}
{{- $all := .root.Values -}}
{{- $secrets := dict -}}
{{- if hasPrefix "worker-" .component -}}
{{- $_ := set $secrets "worker" (list .values.secret "secret") -}}
{{- else if $all.security.enabled -}}
{{- $_ := set $secrets "identity" (list (include "maroon.identitySecret" .)) -}}
{{- end -}}
{{- if has .component (list "node" "reader" "scaler") -}}
{{- if or (ne .component "scaler") (not $all.security.enabled) -}}
{{- $_ := set $secrets "token" (list $all.security.tokenSecret "token") -}}
{{- end -}}
{{- end -}}
{{- if has .component (list "node" "reader") -}}
{{- $_ := set $secrets "dump-key" (list $all.store.dumpKeySecret "key") -}}
{{- end -}}
{{- if eq .component "node" -}}
{{- $_ := set $secrets "etcd-ca" (list $all.etcd.caSecret "ca.crt") -}}
{{- $_ := set $secrets "etcd-client" (list $all.etcd.clientCertificateSecret "tls.crt" "tls.key") -}}
{{- else if eq .component "gateway" -}}
{{- $_ := set $secrets "tls" (list .values.tlsSecret "tls.crt" "tls.key") -}}
{{- $_ := set $secrets "auth" (list .values.authSecret) -}}
{{- $_ := set $secrets "outside" (list .values.outsideSecret) -}}
{{- range $all.workers -}}
{{- $_ := set $secrets (print "worker-" .name) (list .secret "secret") -}}
{{- end -}}
{{- end -}}
{{- range $directory, $secret := $secrets }}
{{- if first $secret }}
{{ $directory }}: {{ dict "name" (first $secret) "keys" (rest $secret) | toJson }}
{{- end }}
{{- end }}
{{- end }}

{{- define "maroon.hasZone" -}}
{{ if and .root.Values.zones.enabled (has .component (list "node" "gateway")) }}true{{ end }}
{{- end }}

{{/* The keys that name the mounted files, and extraEnv. */}}
{{- define "maroon.env" -}}
{{- $files := dict
  "identity" (dict "IDENTITY" .root.Values.security.identityKey)
  "token" (dict "ADMIN_TOKEN" "token")
  "dump-key" (dict "DUMP_KEY" "key")
  "etcd-ca" (dict "ETCD_CA" "ca.crt")
  "etcd-client" (dict "ETCD_CERTIFICATE" "tls.crt" "ETCD_KEY" "tls.key")
  "tls" (dict "HTTP_CERTIFICATE" "tls.crt" "HTTP_KEY" "tls.key")
  "auth" (dict "AUTH" "auth.conf") -}}
{{- range $directory, $_ := include "maroon.secrets" . | fromYaml }}
{{- range $key, $file := get $files $directory | default dict }}
- {name: MAROON_{{ $key }}_FILE, value: {{ printf "/etc/maroon/%s/%s" $directory (default "" $file) | clean }}}
{{- end }}
{{- end }}
{{- if and (not .root.Values.security.enabled) (ne .component "scaler") }}
- {name: MAROON_SECURITY, value: "off"}
{{- end }}
{{- if include "maroon.hasZone" . }}
- {name: MAROON_CONFIG, value: /run/maroon/zone.conf}
{{- end }}
{{- with .values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The keys that nodes and the reader share. Takes the chart's context. */}}
{{- define "maroon.stateEnv" -}}
# A subdirectory, because the volume's root belongs to another user and may hold lost+found.
- {name: MAROON_DATA_DIR, value: /var/lib/maroon/data}
{{- if not .Values.cluster.demoBank }}
- {name: MAROON_APPLICATIONS, value: echo}
{{- end }}
{{- with .Values.store }}
{{- range $key, $value := dict "URL" .url "ENDPOINT" .endpoint "REGION" .region "PATH_STYLE" (.pathStyle | ternary "on" "") }}
{{- if $value }}
- {name: MAROON_STORE_{{ $key }}, value: {{ include "maroon.literal" $value }}}
{{- end }}
{{- end }}
{{- with .credentialsSecret }}
{{- range $key := list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
- name: {{ $key }}
  valueFrom: {secretKeyRef: {name: {{ quote $.Values.store.credentialsSecret }}, key: {{ $key }}}}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "maroon.volumeMounts" -}}
- {name: run, mountPath: /run/maroon}
- {name: tmp, mountPath: /tmp}
{{- range $directory, $_ := include "maroon.secrets" . | fromYaml }}
- {name: {{ $directory }}, mountPath: /etc/maroon/{{ $directory }}, readOnly: true}
{{- end }}
{{- with .values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "maroon.volumes" -}}
- {name: run, emptyDir: {}}
- {name: tmp, emptyDir: {}}
{{- range $directory, $secret := include "maroon.secrets" . | fromYaml }}
- name: {{ $directory }}
  secret:
    secretName: {{ quote $secret.name }}
    defaultMode: 288 # 0440
    {{- with $secret.keys }}
    items:
      {{- range . }}
      - {key: {{ . }}, path: {{ . }}}
      {{- end }}
    {{- end }}
{{- end }}
{{- if include "maroon.hasZone" . }}
- name: kubernetes-api
  projected:
    sources:
      - serviceAccountToken: {path: token, expirationSeconds: 600}
      - configMap: {name: kube-root-ca.crt}
{{- end }}
{{- with .values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The command that runs a file of scripts/. Takes root and script. */}}
{{- define "maroon.script" -}}
command:
  - bash
  - -c
  - |
    {{- print (.root.Files.Get "scripts/kubernetes.sh") "\n" (.root.Files.Get (print "scripts/" .script)) | replace "$" "$$" | trim | nindent 4 }}
  - {{ .script }}
{{- end }}

{{/* Only this container gets a token for the Kubernetes API. */}}
{{- define "maroon.zoneContainer" -}}
{{- if include "maroon.hasZone" . -}}
initContainers:
  - name: zone
    {{- include "maroon.containerSettings" . | nindent 4 }}
    {{- include "maroon.script" (dict "root" .root "script" "zone.sh") | nindent 4 }}
    env:
      - name: HOST
        valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
      - {name: LABEL, value: {{ quote .root.Values.zones.label }}}
    volumeMounts:
      - {name: run, mountPath: /run/maroon}
      - {name: kubernetes-api, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{- end }}
{{- end }}

{{- define "maroon.claimTemplates" -}}
volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .values.storage.className }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests:
          storage: {{ .values.storage.size }}
{{- end }}

{{/* May also take scheme, from maroon.backendScheme. */}}
{{- define "maroon.service" -}}
{{- $annotations := .values.service.annotations | default dict | deepCopy -}}
{{- with .scheme -}}
{{- $annotations = merge $annotations (dict "traefik.ingress.kubernetes.io/service.serversscheme" .) -}}
{{- end -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "maroon.metadata" . | nindent 2 }}
  {{- with $annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .values.service.type }}
  selector:
    {{- include "maroon.selector" . | nindent 4 }}
  ports:
    # The name has no protocol prefix, so that proxies do not assume one: the port may carry HTTP/1.1, HTTP/2 or TLS.
    - {name: api, port: {{ .values.service.port }}, targetPort: api{{ with .scheme }}, appProtocol: {{ eq . "h2c" | ternary "kubernetes.io/h2c" . }}{{ end }}}
{{- end }}

{{/* Also takes unhealthy, the policy for pods that are not ready. */}}
{{- define "maroon.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "maroon.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: {{ .unhealthy }}
  selector:
    matchLabels:
      {{- include "maroon.selector" . | nindent 6 }}
{{- end }}
