{{/*
The pod template of the workers, the functions and the topics job. Its arguments are:

  root       the chart's context
  kind       worker, functions or topics. It names the container, and the templates KIND.env,
             KIND.mounts and KIND.volumes, which have what only this kind of pod needs
  selector   the labels that select these pods, as YAML
  account    the service account
  values     the part of the values with podLabels, podAnnotations, secrets, env and so on

The text ends inside the container, so the caller goes on with its image, arguments and probes.
After an upgrade with --reuse-values, any key that an older chart lacked may be missing.
*/}}
{{- define "statefun-kafka.pod" -}}
{{- $all := .root.Values }}
{{- $own := printf "statefun-kafka.%s" .kind -}}
metadata:
  labels:
    {{- merge (fromYaml .selector) (.values.podLabels | default dict) ($all.commonLabels | default dict) | toYaml | nindent 4 }}
  {{- with .values.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  serviceAccountName: {{ .account | quote }}
  automountServiceAccountToken: false
  enableServiceLinks: {{ include "statefun-kafka.serviceLinks" .root }}
  {{- range $key, $value := pick $all "imagePullSecrets" "nodeSelector" "tolerations" }}
  {{- if $value }}
  {{ $key }}:
    {{- toYaml $value | nindent 4 }}
  {{- end }}
  {{- end }}
  {{- with $all.podSecurityContext }}
  securityContext:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  terminationGracePeriodSeconds: {{ include "statefun-kafka.gracePeriod" .root }}
  volumes:
    {{- include (print $own ".volumes") .root | trim | nindent 4 }}
    {{- range $i, $name := .values.secrets }}
    - name: secret-{{ $i }}
      secret:
        secretName: {{ $name }}
    {{- end }}
    {{- with .values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  containers:
    - name: {{ .kind }}
      env:
        {{- with include (print $own ".env") .root | trim }}
        {{- . | nindent 8 }}
        {{- end }}
        {{- range $name, $value := .values.env }}
        - name: {{ $name | quote }}
          value: {{ include "statefun-kafka.text" $value | quote }}
        {{- end }}
        {{- with .values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .values.envFrom }}
      envFrom:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      volumeMounts:
        {{- include (print $own ".mounts") .root | trim | nindent 8 }}
        {{- range $i, $name := .values.secrets }}
        - name: secret-{{ $i }}
          mountPath: /run/secrets/{{ $name }}
          readOnly: true
        {{- end }}
        {{- with .values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .values.resources }}
      resources:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $all.securityContext }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}

{{/*
With service links, a Service "shop" sets SHOP_PORT=tcp://…, which programs take for a setting.
Older charts had the links. So they stay for reused values, and for values that name such a variable.
*/}}
{{- define "statefun-kafka.serviceLinks" -}}
{{- or (dig "enableServiceLinks" true .Values.AsMap) (regexMatch `\$[{(]?(env:)?\w+_(SERVICE_HOST|SERVICE_PORT|PORT_[0-9]+_TCP)` (toJson .Values)) }}
{{- end }}
