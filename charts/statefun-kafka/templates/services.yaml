{{- $name := include "statefun-kafka.fullname" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "statefun-kafka.selector" . | nindent 4 }}
  ports:
    - name: admin
      port: {{ .Values.service.port }}
      targetPort: admin
---
# Gives each worker a name in DNS, also while it is not ready: it is asked, and its metrics are read, while it restores its state.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
    app.kubernetes.io/component: workers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "statefun-kafka.selector" . | nindent 4 }}
  ports:
    - name: admin
      port: 9090
      targetPort: admin
{{- if include "statefun-kafka.webPort" . }}
{{- $service := .Values.web.service | default dict }}
---
# Web clients have a Service of their own, so that publishing it does not publish the admin address.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-web
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ dig "type" "ClusterIP" $service }}
  selector:
    {{- include "statefun-kafka.selector" . | nindent 4 }}
  ports:
    - name: web
      port: {{ dig "port" 8080 $service }}
      targetPort: web
{{- end }}
