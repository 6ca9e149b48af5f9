{{/* Names, labels and addresses. A template that is given a dict takes the chart's context as "root". */}}

{{/* At most 25 characters: a node's host name contains it twice, and maroon allows 63. */}}
{{- define "maroon.fullname" -}}
{{- $name := .Values.fullnameOverride | default (contains "maroon" .Release.Name | ternary .Release.Name (print .Release.Name "-maroon")) -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,24}$" $name) -}}
{{- fail (printf "%q cannot start the names of objects: it needs a letter first, no dots and at most 25 characters; set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* Takes root and component. */}}
{{- define "maroon.selector" -}}
app.kubernetes.io/name: maroon
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{/* An object's name, namespace and labels. Takes root, component and, if the name does not end in the component, suffix. */}}
{{- define "maroon.metadata" -}}
name: {{ include "maroon.fullname" .root }}-{{ .suffix | default .component }}
namespace: {{ .root.Release.Namespace | quote }}
labels:
  {{- include "maroon.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .root.Release.Service }}
{{- end }}

{{- define "maroon.image" -}}
{{ required "image.repository is empty; build and push an image with `make image`, and name it there" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* Takes root and component. */}}
{{- define "maroon.identitySecret" -}}
{{ get .root.Values.security.identitySecrets .component | default (printf "%s-%s-identity" (include "maroon.fullname" .root) .component) }}
{{- end }}

{{/* The DNS names of the first `count` nodes within the namespace, each put into `format`, separated by commas. */}}
{{- define "maroon.nodeList" -}}
{{- $name := print (include "maroon.fullname" .root) "-node" -}}
{{- $entries := list -}}
{{- range until (int .count) -}}
{{- $entries = append $entries (printf $.format (printf "%s-%d.%s" $name . $name)) -}}
{{- end -}}
{{- join "," $entries -}}
{{- end }}

{{/* The host names of this partition, separated by spaces. */}}
{{- define "maroon.hosts" -}}
{{- $partition := int .Values.cluster.partition -}}
{{- $all := (.Values.gateways.ingress | default dict).hosts -}}
{{- $own := list -}}
{{- range $all -}}
{{- if or (contains "{partition}" .) (eq $partition 0) -}}
{{- $own = append $own (replace "{partition}" (toString $partition) .) -}}
{{- end -}}
{{- end -}}
{{- if and $all (not $own) -}}
{{- fail (printf "gateways.ingress.hosts has no name for partition %d; add one with {partition}" $partition) -}}
{{- end -}}
{{- join " " $own -}}
{{- end }}

{{/* The values with which the cluster was created, as YAML. Fails if the current values contradict them. */}}
{{- define "maroon.founding" -}}
{{- $name := print (include "maroon.fullname" .) "-cluster" -}}
{{- $recorded := (lookup "v1" "ConfigMap" .Release.Namespace $name).data | default dict -}}
{{- $founders := .Values.nodes.founders | default $recorded.founders | default .Values.nodes.replicas -}}
{{- /* An earlier chart recorded no partition, and --reuse-values keeps its defaults. */ -}}
{{- if $recorded -}}
{{- $recorded = merge $recorded (dict "partition" "0") -}}
{{- end -}}
{{- $values := dict "founders" (toString $founders) "partition" "0" -}}
{{- range $key, $value := .Values.cluster -}}
{{- $_ := set $values $key (toString $value) -}}
{{- end -}}
{{- range $key, $value := $values -}}
{{- if and (hasKey $recorded $key) (ne $value (get $recorded $key)) -}}
{{- fail (printf "%s.%s is %s, but the cluster was created with %s, which cannot change; to create a new cluster, first delete the old one's claims, etcd keys and ConfigMap %s" (eq $key "founders" | ternary "nodes" "cluster") $key $value (get $recorded $key) $name) -}}
{{- end -}}
{{- end -}}
{{- toYaml $values -}}
{{- end }}

{{/* The protocol in which the ingress controller must reach the gateways: https, h2c, or "" for its default. */}}
{{- define "maroon.backendScheme" -}}
{{- if include "maroon.hosts" . -}}
{{- if .Values.gateways.tlsSecret }}https{{ else if .Values.gateways.ingress.grpc }}h2c{{ end -}}
{{- end -}}
{{- end }}

{{/* Not empty if there is an Ingress, and the values do not say where its controller runs. */}}
{{- define "maroon.lacksTrustedProxies" -}}
{{- $given := hasKey (.Values.gateways.config | default dict) "http-trusted-proxies" -}}
{{- range .Values.gateways.extraEnv -}}
{{- $given = or $given (eq .name "MAROON_HTTP_TRUSTED_PROXIES") -}}
{{- end -}}
{{- if and (include "maroon.hosts" .) (not $given) }}true{{ end -}}
{{- end }}
