{{- if include "statefun-kafka.moduleFiles" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "statefun-kafka.fullname" . }}-module
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
data:
  {{- include "statefun-kafka.moduleFiles" . | nindent 2 }}
{{- end }}
