{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "statefun-kafka.fullname" . }}
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "statefun-kafka.selector" . | nindent 6 }}
  policyTypes:
    - Ingress
    {{- if .Values.networkPolicy.egress }}
    - Egress
    {{- end }}
  ingress:
    - ports:
        - port: admin
      from:
        - podSelector:
            matchLabels:
              {{- include "statefun-kafka.selector" . | nindent 14 }}
        {{- with .Values.networkPolicy.from }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- if include "statefun-kafka.webPort" . }}
    - ports:
        - port: web
      {{- with .Values.networkPolicy.webFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
  {{- with .Values.networkPolicy.egress }}
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
    - ports:
        - port: admin
      to:
        - podSelector:
            matchLabels:
              {{- include "statefun-kafka.selector" $ | nindent 14 }}
    {{- if include "statefun-kafka.hasFunctions" $ }}
    - ports:
        - port: functions
      to:
        - podSelector:
            matchLabels:
              {{- include "statefun-kafka.functionsSelector" $ | nindent 14 }}
    {{- end }}
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
