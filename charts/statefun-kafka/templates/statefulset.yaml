{{- include "statefun-kafka.check" . }}
{{- $name := include "statefun-kafka.fullname" . }}
{{- $scheme := ternary "HTTPS" "HTTP" (not (empty .Values.admin.tlsSecret)) }}
{{- /*
A StatefulSet, not a Deployment: a worker that restarts under its name within the session time-out (6 seconds) keeps its partitions, and
their state is on its disk. A Deployment would give it a new name and an empty disk. There is no operator: the consumer group places the
partitions, and nobody has to take snapshots.

Volumes are deleted with the application, because they are copies of what is in Kafka. A forgotten volume costs money. It also stops a later
install on another cluster, because a worker refuses the state of a cluster that it does not know. They are kept when the application is scaled
in: workers that come back find most of their state there.
*/}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "statefun-kafka.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-headless
  {{- if .Values.autoscaling.enabled }}
  {{- /* KEDA changes the number. Without the present one here, Helm would set it to 1 when scaling is turned on. */}}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  replicas: {{ dig "spec" "replicas" 1 . }}
  {{- end }}
  {{- else }}
  replicas: {{ .Values.replicaCount }}
  {{- end }}
  # A worker that waits for Kafka does not keep the others from starting. Updates go one after the other all the same.
  {{- /* With OrderedReady, a bad update would also have to be removed by hand before the next one is rolled out. */}}
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      {{- include "statefun-kafka.selector" . | nindent 6 }}
  template:
    {{- $values := deepCopy .Values.AsMap }}
    {{- if and .Values.restartOnChange .Values.module }}
    {{- $checksum := dict "checksum/module" (include "statefun-kafka.moduleFiles" . | sha256sum) }}
    {{- $_ := set $values "podAnnotations" (merge $checksum (.Values.podAnnotations | default dict)) }}
    {{- end }}
    {{- $selector := include "statefun-kafka.selector" . }}
    {{- $account := include "statefun-kafka.serviceAccount" . }}
    {{- include "statefun-kafka.pod" (dict "root" . "kind" "worker" "selector" $selector "account" $account "values" $values) | nindent 4 }}
          image: {{ include "statefun-kafka.image" . | quote }}
          {{- with .Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          args:
            - run
            {{- if include "statefun-kafka.hasModuleFolder" . }}
            - --module=/etc/statefun-kafka
            {{- end }}
            - --state-dir=/var/lib/statefun-kafka/state
            - --admin-addr=:9090
            {{- with .Values.drain }}
            - --drain={{ . }}
            {{- end }}
            {{- if .Values.admin.tokensSecret }}
            - --admin-tokens=/run/admin/tokens/tokens
            {{- end }}
            {{- if .Values.admin.tlsSecret }}
            - --admin-tls-cert=/run/admin/tls/tls.crt
            - --admin-tls-key=/run/admin/tls/tls.key
            # A certificate is for names, so workers reach each other by theirs.
            - --admin-advertise=$(STATEFUN_WORKER_ID).{{ $name }}-headless.{{ .Release.Namespace }}.svc:9090
            {{- end }}
            {{- if .Values.admin.clientCertificates }}
            - --admin-client-ca=/run/admin/tls/ca.crt
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          ports:
            - name: admin
              containerPort: 9090
            {{- with include "statefun-kafka.webPort" . }}
            - name: web
              containerPort: {{ . }}
            {{- end }}
          # /healthz does not wait for a restore, so a worker with much state is not restarted meanwhile.
          startupProbe:
            httpGet:
              path: /healthz
              port: admin
              scheme: {{ $scheme }}
            {{- toYaml .Values.startupProbe | nindent 12 }}
          livenessProbe:
            httpGet:
              path: /healthz
              port: admin
              scheme: {{ $scheme }}
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          readinessProbe:
            httpGet:
              path: /readyz
              port: admin
              scheme: {{ $scheme }}
            {{- toYaml .Values.readinessProbe | nindent 12 }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- if .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
      {{- else }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "statefun-kafka.selector" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
  {{- if .Values.persistence.enabled }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .Values.persistence.whenDeleted }}
    whenScaled: {{ .Values.persistence.whenScaled }}
  # Kubernetes refuses every change of a template, so it has only labels that never change.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: state
        labels:
          {{- include "statefun-kafka.selector" . | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}

{{- define "statefun-kafka.worker.env" }}
- name: STATEFUN_WORKER_ID
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
{{- $limit := include "statefun-kafka.memoryLimit" . }}
{{- if and $limit (not (hasKey .Values.env "GOMEMLIMIT")) }}
- name: GOMEMLIMIT
  value: {{ $limit }}
{{- end }}
{{- /* Without tokens, the worker leaves one there for the commands in its pod. */}}
{{- if not (or .Values.admin.tokensSecret .Values.admin.clientCertificates (hasKey .Values.env "XDG_CACHE_HOME")) }}
- name: XDG_CACHE_HOME
  value: /var/lib/statefun-kafka/cache
{{- end }}
{{- include "statefun-kafka.functionToken.env" . }}
{{ include "statefun-kafka.moduleEnv" . | trim }}
{{- end }}

{{- define "statefun-kafka.worker.mounts" }}
- name: state
  mountPath: /var/lib/statefun-kafka
{{- if .Values.admin.tokensSecret }}
- name: admin-tokens
  mountPath: /run/admin/tokens
  readOnly: true
{{- end }}
{{- if .Values.admin.tlsSecret }}
- name: admin-tls
  mountPath: /run/admin/tls
  readOnly: true
{{- end }}
{{- include "statefun-kafka.functionToken.mounts" . }}
{{ include "statefun-kafka.moduleMounts" . | trim }}
{{- end }}

{{- define "statefun-kafka.worker.volumes" }}
{{ include "statefun-kafka.moduleVolumes" (dict "root" . "suffix" "module") }}
{{- include "statefun-kafka.functionToken.volumes" . }}
{{- with .Values.admin.tokensSecret }}
# Only the hashes: the same Secret may have tokens in plain text, for those who ask.
- name: admin-tokens
  secret:
    secretName: {{ . }}
    items:
      - key: tokens
        path: tokens
{{- end }}
{{- with .Values.admin.tlsSecret }}
- name: admin-tls
  secret:
    secretName: {{ . }}
{{- end }}
{{- if not .Values.persistence.enabled }}
- name: state
  emptyDir:
    sizeLimit: {{ .Values.persistence.size }}
{{- end }}
{{- end }}
