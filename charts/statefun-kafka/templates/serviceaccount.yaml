{{- if include "statefun-kafka.createsAccount" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "statefun-kafka.serviceAccount" . }}
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
