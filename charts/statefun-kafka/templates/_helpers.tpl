{{- define "statefun-kafka.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 52 | trimSuffix "-" }}
{{- end }}

{{/* Pods have labels made from this name and a hash, so it is shorter than the 63 characters of a label. */}}
{{- define "statefun-kafka.fullname" -}}
{{- $name := default .Chart.Name .Values.nameOverride }}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 52 | trimSuffix "-" }}
{{- else if contains $name .Release.Name }}
{{- .Release.Name | trunc 52 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name $name | trunc 52 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{/* They select the pods and can never change. */}}
{{- define "statefun-kafka.selector" -}}
app.kubernetes.io/name: {{ include "statefun-kafka.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* The pods of the functions have another name, so that nothing takes them for workers. */}}
{{- define "statefun-kafka.functionsSelector" -}}
app.kubernetes.io/name: {{ include "statefun-kafka.name" . }}-functions
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Not empty if the chart runs the functions. After an upgrade with --reuse-values, the key functions may be missing. */}}
{{- define "statefun-kafka.hasFunctions" -}}
{{- if and .Values.functions .Values.functions.enabled }}true{{ end }}
{{- end }}

{{/* The Secret with the token that workers send to the chart's servers; nothing if it runs none. */}}
{{- define "statefun-kafka.functionTokenSecret" -}}
{{- if include "statefun-kafka.hasFunctions" . }}
{{- dig "tokenSecret" "" .Values.functions | default (printf "%s-function-token" (include "statefun-kafka.fullname" .)) }}
{{- end }}
{{- end }}

{{/* Workers and servers find that token by the same variable. */}}
{{- define "statefun-kafka.functionToken.env" -}}
{{- if include "statefun-kafka.hasFunctions" . }}
- name: STATEFUN_FUNCTION_TOKEN_FILE
  value: /run/function-token/token
{{- end }}
{{- end }}

{{- define "statefun-kafka.functionToken.mounts" -}}
{{- if include "statefun-kafka.hasFunctions" . }}
- name: function-token
  mountPath: /run/function-token
  readOnly: true
{{- end }}
{{- end }}

{{- define "statefun-kafka.functionToken.volumes" -}}
{{- with include "statefun-kafka.functionTokenSecret" . }}
- name: function-token
  secret:
    secretName: {{ . }}
    items:
      - key: token
        path: token
{{- end }}
{{- end }}

{{/* Not empty if the image has the module. After an upgrade with --reuse-values, the key may be missing. */}}
{{- define "statefun-kafka.moduleInImage" -}}
{{- if dig "moduleInImage" false .Values.AsMap }}true{{ end }}
{{- end }}

{{/* Not empty if pods get module files. An image that has the module may need none. */}}
{{- define "statefun-kafka.hasModuleFolder" -}}
{{- if or .Values.moduleConfigMap (include "statefun-kafka.moduleFiles" .) }}true{{ end }}
{{- end }}

{{/* The port for web clients; nothing if the chart opens none. */}}
{{- define "statefun-kafka.webPort" -}}
{{- if dig "web" "enabled" false .Values.AsMap }}{{ dig "port" 8080 .Values.web }}{{ end }}
{{- end }}

{{/* Labels of everything but the pods: these have no versions, because each change of a label would restart them. */}}
{{- define "statefun-kafka.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
{{ include "statefun-kafka.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Not empty if the chart creates the workers' service account. */}}
{{- define "statefun-kafka.createsAccount" -}}
{{- if and .Values.serviceAccount.create (not .Values.serviceAccountName) }}true{{ end }}
{{- end }}

{{- define "statefun-kafka.serviceAccount" -}}
{{- if include "statefun-kafka.createsAccount" . }}
{{- default (include "statefun-kafka.fullname" .) .Values.serviceAccount.name }}
{{- else }}
{{- coalesce .Values.serviceAccountName .Values.serviceAccount.name "default" }}
{{- end }}
{{- end }}

{{/* A number of a values file as it was written. Helm would make 1e+06 of a million. */}}
{{- define "statefun-kafka.text" -}}
{{- if and (kindIs "float64" .) (eq (floor .) .) }}
{{- int64 . }}
{{- else }}
{{- . }}
{{- end }}
{{- end }}

{{- define "statefun-kafka.image" -}}
{{- with .Values.image }}
{{- if .digest }}
{{- printf "%s@%s" .repository .digest }}
{{- else }}
{{- printf "%s:%s" .repository (include "statefun-kafka.text" (default $.Chart.AppVersion .tag)) }}
{{- end }}
{{- end }}
{{- end }}

{{/* What the schema cannot say, or not in words that help. */}}
{{- define "statefun-kafka.check" -}}
{{- with .Values }}
{{- if not (or .module .moduleConfigMap (include "statefun-kafka.moduleInImage" $)) }}
{{- fail "\n\nThere is no module. Give the file with --set-file module=module.yaml, or the name of a ConfigMap that has it as moduleConfigMap. For the image of a Go program with worker.Main, set moduleInImage." }}
{{- end }}
{{- if and .module .moduleConfigMap }}
{{- fail "\n\nmodule and moduleConfigMap are both set. Remove one of them." }}
{{- end }}
{{- if and .standbyReplicas (or .moduleConfigMap (regexMatch "(?m)^kind: *[\"']?statefun-kafka\\.v1/application" .module)) }}
{{- fail "\n\nstandbyReplicas works only with a module that has no application document. Write standbyReplicas into that document, and not into the values." }}
{{- end }}
{{- if and .autoscaling.enabled (not .admin.tokensSecret) }}
{{- fail "\n\nautoscaling asks the workers what waits, for which it needs a token. Set admin.tokensSecret." }}
{{- end }}
{{- if and .autoscaling.enabled (gt (int .autoscaling.minReplicas) (int .autoscaling.maxReplicas)) }}
{{- fail "\n\nautoscaling.minReplicas is larger than autoscaling.maxReplicas." }}
{{- end }}
{{- if and (include "statefun-kafka.hasFunctions" $) (not (and .functions.image .functions.image.repository .functions.image.tag)) }}
{{- fail "\n\nfunctions.enabled needs the image of your functions. Set functions.image.repository and functions.image.tag." }}
{{- end }}
{{- if and (include "statefun-kafka.webPort" $) .module (not (include "statefun-kafka.moduleInImage" $)) (not (contains "statefun-kafka.v1/http-ingress" (toString .module))) }}
{{- fail "\n\nweb.enabled needs a module with an HTTP ingress. In Python, give a function web= or read=, and generate the module again." }}
{{- end }}
{{- if eq (include "statefun-kafka.webPort" $) "9090" }}
{{- fail "\n\nweb.port is 9090, which is the port of the admin address. Choose another one." }}
{{- end }}
{{- if and .admin.clientCertificates (not .admin.tlsSecret) }}
{{- fail "\n\nadmin.clientCertificates needs admin.tlsSecret." }}
{{- end }}
{{- end }}
{{- end }}

{{/* Nine tenths of the memory limit in Go's spelling; nothing if there is no limit, or one in a rare spelling such as 1e9. */}}
{{- define "statefun-kafka.memoryLimit" -}}
{{- $limit := include "statefun-kafka.text" (dig "limits" "memory" "" (.Values.resources | default dict)) }}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $number := regexFind "^[0-9]+([.][0-9]+)?" $limit }}
{{- $unit := trimPrefix $number $limit }}
{{- if and $number (hasKey $units $unit) }}
{{- printf "%dMiB" (divf (mulf (float64 $number) (get $units $unit) 0.9) 1048576 | floor | int64) }}
{{- end }}
{{- end }}

{{/* The drain of the values, or the longest one of the module, where HTTP egresses have one too, in seconds; nothing if neither has one. */}}
{{- define "statefun-kafka.drainSeconds" -}}
{{- $drains := regexFindAll `(?m)^([^#\n]*[ {,"])?drain"?: *["']?[0-9]+ ?[a-z]+` (default "" .Values.module) -1 }}
{{- with .Values.drain }}
{{- $drains = list . }}
{{- end }}
{{- $units := dict "s" 1 "sec" 1 "secs" 1 "second" 1 "seconds" 1 "m" 60 "min" 60 "minute" 60 "minutes" 60 "h" 3600 "hour" 3600 "hours" 3600 }}
{{- $longest := 0 }}
{{- range $drains }}
{{- $seconds := 0 }}
{{- range regexFindAll `[0-9]+ ?[a-z]+` (regexFind `([0-9]+ ?[a-z]+)+$` .) -1 }}
{{- $number := atoi (regexFind `[0-9]+` .) }}
{{- with get $units (regexFind `[a-z]+` .) }}
{{- $seconds = add $seconds (mul $number .) }}
{{- else }}
{{- $seconds = add $seconds (div $number 1000) }}
{{- end }}
{{- end }}
{{- $longest = max $longest $seconds }}
{{- end }}
{{- if $drains }}
{{- $longest }}
{{- end }}
{{- end }}

{{/* The seconds between SIGTERM and SIGKILL. A worker ends within 2 seconds after its drain, and 5 more are to spare.
A module that the chart does not see may have the longest drain that SDKs generate. A pod that ends sooner loses no time by it. */}}
{{- define "statefun-kafka.gracePeriod" -}}
{{- $drain := atoi (include "statefun-kafka.drainSeconds" .) }}
{{- if and (not .Values.drain) (or .Values.moduleConfigMap (include "statefun-kafka.moduleInImage" .)) }}
{{- $drain = max $drain 120 }}
{{- end }}
{{- max .Values.terminationGracePeriodSeconds (add $drain 7) }}
{{- end }}

{{/* The keys of the ConfigMap that is mounted as the module's folder; nothing if moduleConfigMap has all files. */}}
{{- define "statefun-kafka.moduleFiles" -}}
{{- $files := dict }}
{{- with .Values.module }}
{{- $_ := set $files "module.yaml" . }}
{{- end }}
{{- if .Values.standbyReplicas }}
{{- $_ := set $files "standbys.yaml" (printf "kind: statefun-kafka.v1/application\nspec:\n  standbyReplicas: %d\n" (int .Values.standbyReplicas)) }}
{{- end }}
{{- with include "statefun-kafka.webPort" . }}
{{- $override := dict "listen" (print "0.0.0.0:" .) }}
{{- if $.Values.web.tokensSecret }}
{{- $_ := set $override "tokens" "/run/web/tokens" }}
{{- end }}
{{- /* Workers refuse two overrides of one key, so leave out what the module says already. */}}
{{- range $key, $value := $override }}
{{- if regexMatch (printf `(?m)^([^#\n]*[ {,"])?%s"?: *["']?%s([\s"',}]|$)` $key (regexQuoteMeta $value)) (default "" $.Values.module) }}
{{- $override = omit $override $key }}
{{- end }}
{{- end }}
{{- with $override }}
{{- $_ := set $files "web-from-chart.yaml" (toYaml (dict "kind" "statefun-kafka.v1/http-ingress" "override" .)) }}
{{- end }}
{{- end }}
{{- with $files }}
{{- toYaml . }}
{{- end }}
{{- end }}

{{/* Environment, mounts and volumes that every command needs that reads the module. */}}
{{- define "statefun-kafka.moduleEnv" -}}
{{- with .Values.brokers }}
- name: STATEFUN_BROKERS
  value: {{ . | quote }}
{{- end }}
- name: STATEFUN_LOG_LEVEL
  value: {{ .Values.logLevel }}
{{- end }}

{{- define "statefun-kafka.moduleMounts" -}}
{{- if include "statefun-kafka.hasModuleFolder" . -}}
- name: module
  mountPath: /etc/statefun-kafka
  readOnly: true
{{- end }}
{{- if and (include "statefun-kafka.webPort" .) .Values.web.tokensSecret }}
- name: web-tokens
  mountPath: /run/web
  readOnly: true
{{- end }}
{{- end }}

{{/* The arguments are root, and the suffix in the name of the ConfigMap that has moduleFiles. */}}
{{- define "statefun-kafka.moduleVolumes" -}}
{{- $own := printf "%s-%s" (include "statefun-kafka.fullname" .root) .suffix }}
{{- with .root -}}
{{- if include "statefun-kafka.hasModuleFolder" . -}}
- name: module
  {{- if and .Values.moduleConfigMap (include "statefun-kafka.moduleFiles" .) }}
  projected:
    sources:
      - configMap:
          name: {{ .Values.moduleConfigMap }}
      - configMap:
          name: {{ $own }}
  {{- else }}
  configMap:
    name: {{ default $own .Values.moduleConfigMap }}
  {{- end }}
{{- end }}
{{- if and (include "statefun-kafka.webPort" .) .Values.web.tokensSecret }}
- name: web-tokens
  secret:
    secretName: {{ .Values.web.tokensSecret }}
    items:
      - key: tokens
        path: tokens
{{- end }}
{{- end }}
{{- end }}
