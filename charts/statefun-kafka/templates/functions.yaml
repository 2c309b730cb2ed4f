{{- if include "statefun-kafka.hasFunctions" . }}
{{- $name := printf "%s-functions" (include "statefun-kafka.fullname" .) }}
{{- $functions := .Values.functions }}
{{- /* The defaults are here too, because an upgrade with --reuse-values does not read values.yaml. */}}
{{- $port := dig "port" 8000 $functions }}
{{- $probes := dict
  "startupProbe" (dict "periodSeconds" 2 "timeoutSeconds" 5 "failureThreshold" 900)
  "livenessProbe" (dict "periodSeconds" 10 "timeoutSeconds" 5 "failureThreshold" 12)
  "readinessProbe" (dict "periodSeconds" 2 "timeoutSeconds" 5 "failureThreshold" 3)
}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
spec:
  replicas: {{ dig "replicaCount" 2 $functions }}
  # An old server stops only when a new one is ready.
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      {{- include "statefun-kafka.functionsSelector" . | nindent 6 }}
  template:
    {{- /* The functions get neither the workers' identity nor their secrets, which give access to all state in Kafka. */}}
    {{- $selector := include "statefun-kafka.functionsSelector" . }}
    {{- $account := $functions.serviceAccountName | default "default" }}
    {{- include "statefun-kafka.pod" (dict "root" . "kind" "functions" "selector" $selector "account" $account "values" $functions) | nindent 4 }}
          image: {{ printf "%s:%s" $functions.image.repository (include "statefun-kafka.text" $functions.image.tag) | quote }}
          {{- range $key, $value := pick $functions "command" "args" }}
          {{- if $value }}
          {{ $key }}:
            {{- toYaml $value | nindent 12 }}
          {{- end }}
          {{- end }}
          ports:
            - name: functions
              containerPort: {{ $port }}
          {{- /* The SDKs have no common path for health checks, and a wrong path would restart a healthy server. */}}
          {{- range $probe, $times := $probes }}
          {{ $probe }}:
            {{- with $functions.healthPath }}
            httpGet:
              path: {{ . | quote }}
            {{- else }}
            tcpSocket:
            {{- end }}
              port: functions
            {{- mergeOverwrite $times (get $functions $probe | default dict) | toYaml | nindent 12 }}
          {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "statefun-kafka.functionsSelector" . | nindent 4 }}
  ports:
    - name: functions
      port: {{ $port }}
      targetPort: functions
{{- $budget := $functions.podDisruptionBudget | default dict }}
{{- if dig "enabled" .Values.podDisruptionBudget.enabled $budget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ dig "maxUnavailable" 1 $budget }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "statefun-kafka.functionsSelector" . | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "statefun-kafka.functionsSelector" . | nindent 6 }}
  policyTypes:
    - Ingress
  ingress:
    - ports:
        - port: functions
      from:
        - podSelector:
            matchLabels:
              {{- include "statefun-kafka.selector" . | nindent 14 }}
{{- end }}
{{- end }}

{{- define "statefun-kafka.functions.env" }}
{{- $drain := include "statefun-kafka.drainSeconds" . }}
{{- if and $drain (not (hasKey (.Values.functions.env | default dict) "STATEFUN_DRAIN")) }}
- name: STATEFUN_DRAIN
  value: {{ $drain }}s
{{- end }}
{{- if dig "open" false .Values.functions }}
- name: STATEFUN_OPEN
  value: "true"
{{- else }}
{{- include "statefun-kafka.functionToken.env" . }}
{{- end }}
{{- end }}

{{- define "statefun-kafka.functions.mounts" }}
- name: tmp
  mountPath: /tmp
{{- include "statefun-kafka.functionToken.mounts" . }}
{{- end }}

{{- define "statefun-kafka.functions.volumes" }}
- name: tmp
  emptyDir: {}
{{- include "statefun-kafka.functionToken.volumes" . }}
{{- end }}
