# The example application examples/greeter on Kubernetes, made from charts/statefun-kafka by "make chart".
# Change KAFKA_BROKERS and GREETER_URL to yours, then: kubectl apply -f greeter.yaml
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: greeter-module
  labels:
    app.kubernetes.io/name: statefun-kafka
    app.kubernetes.io/instance: greeter
    app.kubernetes.io/version: "latest"
data:
  module.yaml: |
    # Who comes by is greeted: records of the topic "names" go to the function example/greeter, one instance a name,
    # and its greetings go to the topic "greetings". The same file serves examples/greeter-go,
    # examples/greeter-official and examples/greeter-python.
    #
    # ${NAME:-default} is read from the environment of the worker.
    kind: io.statefun.endpoints.v2/http
    spec:
      functions: example/greeter
      urlPathTemplate: ${GREETER_URL:-http://127.0.0.1:8000/statefun}
    ---
    kind: io.statefun.kafka.v1/ingress
    spec:
      id: example/names
      address: ${KAFKA_BROKERS:-127.0.0.1:9092}
      consumerGroupId: greeter
      # A first start reads the topic from its beginning; later ones go on where the group stands.
      startupPosition:
        type: earliest
      topics:
        - topic: names
          # The record's key is the name, and so the id of the function instance; its value is any text.
          valueType: example/text
          targets:
            - example/greeter
    ---
    kind: io.statefun.kafka.v1/egress
    spec:
      id: example/greets
      address: ${KAFKA_BROKERS:-127.0.0.1:9092}
      deliverySemantic:
        type: exactly-once
        transactionTimeout: 60s
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: greeter
  labels:
    app.kubernetes.io/name: statefun-kafka
    app.kubernetes.io/instance: greeter
    app.kubernetes.io/version: "latest"
spec:
  maxUnavailable: 1
  # Workers that are not ready, because Kafka is away for example, do not keep a node from being drained.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: statefun-kafka
      app.kubernetes.io/instance: greeter
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: greeter
  labels:
    app.kubernetes.io/name: statefun-kafka
    app.kubernetes.io/instance: greeter
    app.kubernetes.io/version: "latest"
automountServiceAccountToken: false
---
apiVersion: v1
kind: Service
metadata:
  name: greeter
  labels:
    app.kubernetes.io/name: statefun-kafka
    app.kubernetes.io/instance: greeter
    app.kubernetes.io/version: "latest"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: statefun-kafka
    app.kubernetes.io/instance: greeter
  ports:
    - name: admin
      port: 9090
      targetPort: admin
---
# Gives each worker a name in DNS, also while it is not ready: it is asked, and its metrics are read, while it restores its state.
apiVersion: v1
kind: Service
metadata:
  name: greeter-headless
  labels:
    app.kubernetes.io/name: statefun-kafka
    app.kubernetes.io/instance: greeter
    app.kubernetes.io/version: "latest"
    app.kubernetes.io/component: workers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: statefun-kafka
    app.kubernetes.io/instance: greeter
  ports:
    - name: admin
      port: 9090
      targetPort: admin
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: greeter
  labels:
    app.kubernetes.io/name: statefun-kafka
    app.kubernetes.io/instance: greeter
    app.kubernetes.io/version: "latest"
spec:
  serviceName: greeter-headless
  replicas: 2
  # A worker that waits for Kafka does not keep the others from starting. Updates go one after the other all the same.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: statefun-kafka
      app.kubernetes.io/instance: greeter
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: greeter
        app.kubernetes.io/name: statefun-kafka
      annotations:
        checksum/module: 5b71fa5ccb6ad0ed7d3c37a2eb139bdead32357b940b062aa966c2de643add18
    spec:
      serviceAccountName: "greeter"
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 15
      volumes:
        - name: module
          configMap:
            name: greeter-module
      containers:
        - name: worker
          env:
            - name: STATEFUN_WORKER_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: GOMEMLIMIT
              value: 921MiB
            - name: XDG_CACHE_HOME
              value: /var/lib/statefun-kafka/cache
            - name: STATEFUN_LOG_LEVEL
              value: info
            - name: "GREETER_URL"
              value: "http://greeter-function:8000/statefun"
            - name: "KAFKA_BROKERS"
              value: "kafka:9092"
          volumeMounts:
            - name: state
              mountPath: /var/lib/statefun-kafka
            - name: module
              mountPath: /etc/statefun-kafka
              readOnly: true
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          image: "statefun-kafka:latest"
          args:
            - run
            - --module=/etc/statefun-kafka
            - --state-dir=/var/lib/statefun-kafka/state
            - --admin-addr=:9090
          ports:
            - name: admin
              containerPort: 9090
          # /healthz does not wait for a restore, so a worker with much state is not restarted meanwhile.
          startupProbe:
            httpGet:
              path: /healthz
              port: admin
              scheme: HTTP
            failureThreshold: 120
            periodSeconds: 1
          livenessProbe:
            httpGet:
              path: /healthz
              port: admin
              scheme: HTTP
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: admin
              scheme: HTTP
            failureThreshold: 3
            periodSeconds: 2
            timeoutSeconds: 2
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: statefun-kafka
              app.kubernetes.io/instance: greeter
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: statefun-kafka
              app.kubernetes.io/instance: greeter
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Delete
    whenScaled: Retain
  # Kubernetes refuses every change of a template, so it has only labels that never change.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: state
        labels:
          app.kubernetes.io/name: statefun-kafka
          app.kubernetes.io/instance: greeter
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: greeter-topics
  labels:
    app.kubernetes.io/name: statefun-kafka
    app.kubernetes.io/instance: greeter
    app.kubernetes.io/version: "latest"
spec:
  backoffLimit: 3
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: greeter
        app.kubernetes.io/name: statefun-kafka-topics
    spec:
      serviceAccountName: "greeter"
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 15
      volumes:
        - name: module
          configMap:
            name: greeter-module
      containers:
        - name: topics
          env:
            - name: STATEFUN_LOG_LEVEL
              value: info
            - name: "GREETER_URL"
              value: "http://greeter-function:8000/statefun"
            - name: "KAFKA_BROKERS"
              value: "kafka:9092"
          volumeMounts:
            - name: module
              mountPath: /etc/statefun-kafka
              readOnly: true
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          image: "statefun-kafka:latest"
          args:
            - topics
            - --module=/etc/statefun-kafka
            - --create
            - --create-ingress
            - --topic=greetings:4
      restartPolicy: Never
