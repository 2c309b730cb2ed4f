{{- if include "statefun-kafka.hasFunctions" . }}
{{- $workers := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "statefun-kafka.fullname" .) }}
{{- $servers := lookup "apps/v1" "Deployment" .Release.Namespace (printf "%s-functions" (include "statefun-kafka.fullname" .)) }}
{{- /* A worker without a token takes status 401 for a failure of the function, for which it may skip a message or fail a step. */}}
{{- if and $workers $servers (not (contains "STATEFUN_FUNCTION_TOKEN_FILE" (toJson $workers.spec))) (not (dig "open" false .Values.functions)) }}
{{- fail "\n\nThe command serve now demands a token, which the running workers lack. Upgrade with --set functions.open=true, and when all workers are replaced, again with functions.open=false. If your servers check tokens in another way, keep it true." }}
{{- end }}
{{- end }}
{{- if and (include "statefun-kafka.hasFunctions" .) (not (dig "tokenSecret" "" .Values.functions)) }}
{{- /* helm template sees no workers, not even an empty list. Whoever uses it has to give a token anyway, and learns of the step here. */}}
{{- $givesUp := regexMatch `(?m)^[^#\n]*onFailure"?: *["']?(skip|dead-letter)` (default "" .Values.module) }}
{{- if and $givesUp (not (dig "open" false .Values.functions)) (not (lookup "v1" "ServiceAccount" .Release.Namespace "")) }}
{{- fail "\n\nWith Argo CD or helm template, give the functions' token as functions.tokenSecret. If workers run that lack a token, also set functions.open=true until all are replaced, or their onFailure gives up messages." }}
{{- end }}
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
