{{- with include "maroon.hosts" . | splitList " " | compact }}
{{- $ingress := $.Values.gateways.ingress }}
{{- $annotations := $ingress.annotations | default dict | deepCopy }}
{{- with include "maroon.backendScheme" $ }}
{{- $protocol := print (empty $ingress.grpc | ternary "HTTP" "GRPC") (eq . "https" | ternary "S" "") }}
{{- $annotations = merge $annotations (dict "nginx.ingress.kubernetes.io/backend-protocol" $protocol) }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "maroon.metadata" (dict "root" $ "component" "gateway") | nindent 2 }}
  {{- with $annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- if $ingress.tlsSecret }}
  tls:
    - secretName: {{ quote $ingress.tlsSecret }}
      hosts: {{ toJson . }}
  {{- end }}
  rules:
    {{- range . }}
    - host: {{ quote . }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ include "maroon.fullname" $ }}-gateway, port: {name: api}}
    {{- end }}
{{- end }}
