# The comment above a value becomes its line in README.md, by `make chart`.

# The module: which topics are read, which functions are called. Give the file: `--set-file module=module.yaml`
module: ""
# Name of an existing ConfigMap with module files, instead of `module`. After a change: `kubectl rollout restart`
moduleConfigMap: ""
# `image` is your Go program with `worker.Main`, which has its functions and its module. `module` is then only for overrides
moduleInImage: false
# Addresses of the Kafka brokers, `HOST:PORT,…`, if those in the module are not right here
brokers: ""
# Plain environment variables, for placeholders such as `${GREETER_URL}` in the module
env: {}
# Secrets and ConfigMaps whose keys become environment variables, as in a container
envFrom: []
# Names of Secrets whose keys the module reads as files: `${directory:/run/secrets/NAME:KEY}`
secrets: []

# Number of workers. An application of N partitions keeps up to N of them busy
replicaCount: 2
# Workers that keep a copy of each partition's state, beside the one that owns it. If the module has an application document, set it there
standbyReplicas: 0
# Restart the workers, one after the other, when `module` changes
restartOnChange: true
# How long a stop or a rebalance waits for calls and requests under way, such as `90s` or `1m30s`; empty: as the module says, else 8 seconds
drain: ""
# Least time between SIGTERM and SIGKILL. The chart raises it to 7 seconds more than `drain`, or than the key `drain` in `module`
terminationGracePeriodSeconds: 15
# Lowest level to log: `debug`, `info`, `warn` or `error`
logLevel: info

image:
  # Image without its tag. None is published: push one to your own registry
  repository: statefun-kafka
  # Tag; empty: the chart's `appVersion`
  tag: ""
  # Digest, `sha256:…`; it wins over the tag
  digest: ""
  # `Always`, `IfNotPresent` or `Never`; empty: as Kubernetes chooses by the tag
  pullPolicy: ""
# Secrets to pull the image with, as `[{name: …}]`
imagePullSecrets: []

# CPU and memory of a worker. Nine tenths of the memory limit become `GOMEMLIMIT`
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 1Gi

web:
  # Open the module's HTTP ingress to web clients, behind the Service `NAME-web`. The chart overrides its key `listen`
  enabled: false
  # Port on which a worker listens for them
  port: 8080
  # Secret with the key `tokens`, a file as docs/write/web-clients.md describes it; empty: the module names the file, or needs none
  tokensSecret: ""
  service:
    # Type of the Service for web clients
    type: ClusterIP
    # Its port
    port: 8080
    # Its annotations
    annotations: {}

functions:
  # Run the server of your functions too. Workers reach it at `http://NAME-functions:PORT/`, where NAME is that of their StatefulSet
  enabled: false
  image:
    # Image without its tag. Its own command must serve the functions on all addresses
    repository: ""
    # Its tag
    tag: ""
  # Number of servers
  replicaCount: 2
  # Port on which the server listens
  port: 8000
  # Secret whose key `token` the workers send and `serve` demands; empty: the chart makes one, anew at each `helm template`
  tokenSecret: ""
  # `serve` demands no token
  open: false
  # Replaces the image's `ENTRYPOINT`
  command: []
  # Replaces the image's `CMD`
  args: []
  # Path that a healthy server answers to `GET`: `/` for `statefun-kafka serve`; empty: the probes only connect, and miss a server that hangs
  healthPath: ""
  # Changes to the times of the start-up probe, which waits for 30 minutes
  startupProbe: {}
  # Changes to the times of the liveness probe, which restarts a server after 2 minutes
  livenessProbe: {}
  # Changes to the times of the readiness probe, which takes a server out of the Service after 3 failures
  readinessProbe: {}
  # `enabled` and `maxUnavailable` for the servers; empty: one server at a time, if the workers have a budget
  podDisruptionBudget: {}
  # Existing service account of the servers; empty: `default`
  serviceAccountName: ""
  # Labels of their pods
  podLabels: {}
  # Annotations of their pods
  podAnnotations: {}
  # Names of Secrets whose keys a server gets as the files `/run/secrets/NAME/KEY`
  secrets: []
  # Plain environment variables of a server. The chart sets `STATEFUN_DRAIN` if the values or `module` have a drain
  env: {}
  # Secrets and ConfigMaps whose keys become environment variables, as in a container
  envFrom: []
  # More environment variables, as in a container
  extraEnv: []
  # More volumes, as in a pod
  extraVolumes: []
  # More mounts, as in a container
  extraVolumeMounts: []
  # CPU and memory of a server
  resources:
    requests:
      cpu: 250m
      memory: 128Mi

persistence:
  # Keep the state folder on a volume. Without it a worker restores its whole state from Kafka at every start
  enabled: true
  # Size of each volume. Standbys need the same again
  size: 20Gi
  # Storage class; empty: the cluster's default
  storageClass: ""
  # What happens to the volumes after `helm uninstall`: `Delete` or `Retain`. They are copies of what is in Kafka
  whenDeleted: Delete
  # What happens to the volume of a worker that was scaled in: `Delete` or `Retain`
  whenScaled: Retain

admin:
  # Secret with the key `tokens`, a file as docs/reference/admin-api.md describes it. Without it workers do not answer for each other
  tokensSecret: ""
  # Secret with `tls.crt` and `tls.key` for the admin address. The certificate must be valid for `*.NAME-headless.NAMESPACE.svc`
  tlsSecret: ""
  # Take client certificates of the authority `ca.crt` in `tlsSecret` instead of tokens
  clientCertificates: false

service:
  # Type of the Service for the admin address: console, admin API, metrics
  type: ClusterIP
  # Its port
  port: 9090
  # Its annotations
  annotations: {}

topics:
  # Create missing topics before each install and upgrade
  create: false
  # Create ingress topics too
  createIngress: true
  # Egress topics to create, as `[greetings:4]`
  egress: []
  # Replication factor of new topics; 0: set by the brokers
  replication: 0
  # Existing service account of the job that creates them; empty: that of the workers
  serviceAccountName: ""
  # Merged into the workers' `podLabels` for the job
  podLabels: {}
  # Merged into the workers' `podAnnotations` for the job
  podAnnotations: {}
  # Merged into the workers' `env` for the job
  env: {}
  # The job's `secrets`; empty: as for the workers
  secrets: []
  # The job's `envFrom`; empty: as for the workers
  envFrom: []
  # The job's `extraEnv`; empty: as for the workers
  extraEnv: []
  # The job's `extraVolumes`; empty: as for the workers
  extraVolumes: []
  # The job's `extraVolumeMounts`; empty: as for the workers
  extraVolumeMounts: []

autoscaling:
  # Let KEDA choose the number of workers by what waits. It needs `admin.tokensSecret`
  enabled: false
  # Least number of workers. It cannot be 0, because only workers know what waits
  minReplicas: 1
  # Largest number of workers. More than the application has partitions are of no use
  maxReplicas: 4
  # Inputs that may wait for each worker before another one is added
  backlogPerWorker: 1000
  # Key of `admin.tokensSecret` with a token in plain text, of the role `view`
  tokenKey: token
  # Do not check the certificate of the admin address, with `admin.tlsSecret`
  skipTLSVerify: false
  # How fast to scale, as `behavior` of a HorizontalPodAutoscaler
  behavior: {}

podDisruptionBudget:
  # Limit how many workers a drain of nodes stops at one time
  enabled: true
  # That many
  maxUnavailable: 1

# Where pods go, as `topologySpreadConstraints` of a pod; empty: on different nodes and zones, if possible
topologySpreadConstraints: []
# As in a pod
affinity: {}
# As in a pod
nodeSelector: {}
# As in a pod
tolerations: []
# As in a pod
priorityClassName: ""

# Existing service account of the workers, in place of `serviceAccount`
serviceAccountName: ""
serviceAccount:
  # Create a service account. Workers have no token for the Kubernetes API
  create: true
  # Its name; empty: made from the release's name, or `default` if none is created
  name: ""
  # Its annotations
  annotations: {}

# Security context of the pod
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# Security context of the container. The state folder is all that it writes to
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

networkPolicy:
  # Let only the workers of this release and `from` reach the admin address
  enabled: false
  # Who else may, as `from` of a NetworkPolicy: for example Prometheus and KEDA
  from: []
  # Who may reach the port for web clients, as `from` of a NetworkPolicy; empty: anyone
  webFrom: []
  # Where workers may connect to, as `egress` of a NetworkPolicy: Kafka and functions; empty: anywhere. DNS and other workers are always allowed
  egress: []

# Changes to the start-up probe
startupProbe:
  periodSeconds: 1
  failureThreshold: 120
# Changes to the liveness probe
livenessProbe:
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
# Changes to the readiness probe
readinessProbe:
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 3

serviceMonitor:
  # Let the Prometheus operator read the metrics
  enabled: false
  # Time between two reads; empty: Prometheus' own
  interval: ""
  # Labels by which Prometheus selects it, as `{release: prometheus}`
  labels: {}

prometheusRule:
  # Give the alerts to the Prometheus operator. They cover all applications that it reads, so enable them in one release
  enabled: false
  # Labels by which Prometheus selects them
  labels: {}
  # URL of the folder docs in your copy of the repository, so that the runbook of each alert is a link
  runbookBaseUrl: ""
dashboards:
  # Give the dashboards to Grafana's sidecar, as ConfigMaps. They cover all applications, so enable them in one release
  enabled: false
  # Labels by which the sidecar selects them
  labels:
    grafana_dashboard: "1"
  # Their annotations, as `{grafana_folder: Kafka}`
  annotations: {}

# Labels of all objects and pods
commonLabels: {}
# Labels of the pods of the workers and the topics job
podLabels: {}
# Annotations of the pods of the workers and the topics job
podAnnotations: {}
# Give all pods variables such as `SHOP_PORT` for each Service. They also get them if a value uses one such as `${KAFKA_SERVICE_HOST}`
enableServiceLinks: false
# More flags for `statefun-kafka run`
extraArgs: []
# More environment variables, as in a container; with `valueFrom`, for example
extraEnv: []
# More volumes, as in a pod
extraVolumes: []
# More mounts of the worker, as in a container
extraVolumeMounts: []
# More containers beside the worker, such as a function that is called at 127.0.0.1
extraContainers: []
# Replaces the middle of all names; they begin with the release's name
nameOverride: ""
# Replaces the beginning of all names
fullnameOverride: ""
