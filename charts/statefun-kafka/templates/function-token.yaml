{{- if include "statefun-kafka.hasFunctions" . }}
{{- $workers := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "statefun-kafka.fullname" .) }}
{{- $servers := lookup "apps/v1" "Deployment" .Release.Namespace (printf "%s-functions" (include "statefun-kafka.fullname" .)) }}
{{- /* A worker without a token takes status 401 for a failure of the function, for which it may skip a message or fail a step. */}}
{{- if and $workers $servers (not (contains "STATEFUN_FUNCTION_TOKEN_FILE" (toJson $workers.spec))) (not (dig "open" false .Values.functions)) }}
{{- fail "\n\nThe command serve now demands a token, which the running workers lack. Upgrade with --set functions.open=true, and when all workers are replaced, again with functions.open=false. If your servers check tokens in another way, keep it true." }}
{{- end }}
{{- end }}
{{- if and (include "statefun-kafka.hasFunctions" .) (not (dig "tokenSecret" "" .Values.functions)) }}
{{- $name := include "statefun-kafka.functionTokenSecret" . }}
{{- $before := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
data:
  token: {{ dig "data" "token" (randAlphaNum 40 | b64enc) $before | quote }}
{{- end }}
