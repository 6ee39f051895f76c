# Three servers, an aggregator and two clients. Make the Secret and the ConfigMap `zipnet` first; see docs/operating/containers.md.
#
# Round keys must not reach a disk. `prlimit` forbids core dumps, and a container gets no swap if its memory request equals
# its limit.
#
# Servers and the aggregator listen on port 4100 for UDP and TCP. Only the NetworkPolicy says so, because `kubectl apply`
# merges the ports of a Service or a container by their number, and would lose one of the two. Neither list restricts traffic.
apiVersion: v1
kind: Service
metadata:
  name: zipnet
spec:
  clusterIP: None
  # Nodes must find each other before any of them can finish a round.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: zipnet
  ports:
    - { name: metrics, port: 9100, protocol: TCP }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: zipnet
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: zipnet }
  ingress:
    - ports: [{ port: 4100, protocol: UDP }, { port: 4100, protocol: TCP }]
    # The metrics port shows who is absent from rounds. Probes come from the pod's own machine, which no policy blocks.
    - ports: [{ port: 9100, protocol: TCP }]
      from:
        - namespaceSelector: {}
          podSelector:
            matchLabels: { zipnet-metrics: "true" }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zipnet-server
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: zipnet, app.kubernetes.io/component: server }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zipnet-server
spec:
  serviceName: zipnet
  replicas: 3
  podManagementPolicy: Parallel
  # A rolling update leaves each server this long to catch up before it stops the next.
  minReadySeconds: 30
  selector:
    matchLabels: { app.kubernetes.io/name: zipnet, app.kubernetes.io/component: server }
  template:
    metadata:
      labels: { app.kubernetes.io/name: zipnet, app.kubernetes.io/component: server }
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: zipnet, app.kubernetes.io/component: server }
      containers:
        - name: server
          image: zipnet
          imagePullPolicy: IfNotPresent
          resources: { requests: { cpu: 100m, memory: 512Mi }, limits: { memory: 512Mi } }
          command: [prlimit, --core=0, zipnet-server]
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: ZIPNET_CONFIG, value: "/etc/zipnet/$(POD_NAME)" }
            - { name: ZIPNET_METRICS, value: "[::]:9100" }
            - { name: ZIPNET_SECRET_FILE, value: /run/secrets/node }
            - { name: ZIPNET_COMMITTEE_SECRET_FILE, value: /run/secrets/committee }
          ports:
            - { name: metrics, containerPort: 9100 }
          # No probe uses /readyz. It describes the whole instance, so one stopped server would fail it on all pods, and a
          # rolling update could never finish.
          startupProbe: { httpGet: { path: /livez, port: metrics }, periodSeconds: 2, failureThreshold: 60 }
          livenessProbe: { httpGet: { path: /livez, port: metrics }, timeoutSeconds: 5 }
          # A rolling update must stop at a server that answers, but that the others refuse. This needs no round.
          readinessProbe: { exec: { command: [zipnet, wait, leader, --within, 3s] }, timeoutSeconds: 5 }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: state, mountPath: /var/lib/zipnet }
            - { name: settings, mountPath: /etc/zipnet, readOnly: true }
            - { name: secrets, mountPath: /run/secrets/node, subPathExpr: "$(POD_NAME)", readOnly: true }
            - { name: secrets, mountPath: /run/secrets/committee, subPath: committee, readOnly: true }
      volumes:
        - { name: settings, configMap: { name: zipnet } }
        - { name: secrets, secret: { secretName: zipnet, defaultMode: 288 } } # 0440
  volumeClaimTemplates:
    - metadata: { name: state }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 1Gi } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zipnet-aggregator
spec:
  serviceName: zipnet
  replicas: 1
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: zipnet, app.kubernetes.io/component: aggregator }
  template:
    metadata:
      labels: { app.kubernetes.io/name: zipnet, app.kubernetes.io/component: aggregator }
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: aggregator
          image: zipnet
          imagePullPolicy: IfNotPresent
          resources: { requests: { cpu: 100m, memory: 512Mi }, limits: { memory: 512Mi } }
          command: [prlimit, --core=0, zipnet-aggregator]
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: ZIPNET_CONFIG, value: "/etc/zipnet/$(POD_NAME)" }
            - { name: ZIPNET_METRICS, value: "[::]:9100" }
            - { name: ZIPNET_SECRET_FILE, value: /run/secrets/node }
          ports:
            - { name: metrics, containerPort: 9100 }
          startupProbe: { httpGet: { path: /livez, port: metrics }, periodSeconds: 2, failureThreshold: 60 }
          livenessProbe: { httpGet: { path: /livez, port: metrics }, timeoutSeconds: 5 }
          readinessProbe: { httpGet: { path: /status, port: metrics }, timeoutSeconds: 5 }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: state, mountPath: /var/lib/zipnet }
            - { name: settings, mountPath: /etc/zipnet, readOnly: true }
            - { name: secrets, mountPath: /run/secrets/node, subPathExpr: "$(POD_NAME)", readOnly: true }
      volumes:
        - { name: settings, configMap: { name: zipnet } }
        - { name: secrets, secret: { secretName: zipnet, defaultMode: 288 } } # 0440
  volumeClaimTemplates:
    - metadata: { name: state }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 1Gi } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zipnet-client
spec:
  serviceName: zipnet
  replicas: 2
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: zipnet, app.kubernetes.io/component: client }
  template:
    metadata:
      labels: { app.kubernetes.io/name: zipnet, app.kubernetes.io/component: client }
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: client
          image: zipnet
          imagePullPolicy: IfNotPresent
          resources: { requests: { cpu: 100m, memory: 512Mi }, limits: { memory: 512Mi } }
          command: [prlimit, --core=0, zipnet-client]
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: ZIPNET_CONFIG, value: "/etc/zipnet/$(POD_NAME)" }
            - { name: ZIPNET_METRICS, value: "[::]:9100" }
            - { name: ZIPNET_SECRET_FILE, value: /run/secrets/node }
          ports:
            - { name: quic, containerPort: 4100, protocol: UDP }
            - { name: metrics, containerPort: 9100 }
          startupProbe: { httpGet: { path: /livez, port: metrics }, periodSeconds: 2, failureThreshold: 60 }
          livenessProbe: { httpGet: { path: /livez, port: metrics }, timeoutSeconds: 5 }
          readinessProbe: { httpGet: { path: /status, port: metrics }, timeoutSeconds: 5 }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: state, mountPath: /var/lib/zipnet }
            - { name: settings, mountPath: /etc/zipnet, readOnly: true }
            - { name: secrets, mountPath: /run/secrets/node, subPathExpr: "$(POD_NAME)", readOnly: true }
      volumes:
        - { name: settings, configMap: { name: zipnet } }
        - { name: secrets, secret: { secretName: zipnet, defaultMode: 288 } } # 0440
        - { name: state, emptyDir: {} }
