{{- if include "statefun-kafka.hasFunctions" . }}
{{- $name := printf "%s-functions" (include "statefun-kafka.fullname" .) }}
{{- $functions := .Values.functions }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
spec:
  replicas: {{ $functions.replicaCount }}
  # An old server stops only when a new one is ready.
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      {{- include "statefun-kafka.functionsSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "statefun-kafka.functionsSelector" . | nindent 8 }}
        {{- with .Values.commonLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      {{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
      {{- if $value }}
      {{ $key }}:
        {{- toYaml $value | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- with .Values.podSecurityContext }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      terminationGracePeriodSeconds: {{ include "statefun-kafka.gracePeriod" . }}
      containers:
        - name: functions
          image: {{ printf "%s:%s" $functions.image.repository (include "statefun-kafka.text" $functions.image.tag) | quote }}
          env:
            {{- with include "statefun-kafka.drainSeconds" . }}
            - name: STATEFUN_DRAIN
              value: {{ . }}s
            {{- end }}
            {{- with $functions.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: functions
              containerPort: {{ $functions.port }}
          # The SDKs have no common path for health checks.
          readinessProbe:
            tcpSocket:
              port: functions
            periodSeconds: 2
          {{- with $functions.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.securityContext }}
          securityContext:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir: {}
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
      port: {{ $functions.port }}
      targetPort: functions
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
