# A sweep on Kubernetes 1.33 or later: an Indexed Job runs the shards, and a second Job merges them.
# `kubernetes.sh` submits it and waits for the verdict; see docs/testing/ci.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: zipnet-sweep
data:
  # The arguments of `zipnet-sim run`, split at spaces. Paths are those of the image.
  ARGUMENTS: "--builtin runbooks --builtin faults --seeds 200"
  # Must equal `completions` below.
  SHARDS: "4"
  # After this time, missing shards make the sweep inconclusive.
  WAIT_SECONDS: "21600"
  # The sweep's folder on the volume. It must not hold the results of an earlier sweep.
  SWEEP: ""
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: zipnet-sweep
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: { storage: 1Gi }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: zipnet-sweep-shards
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 4
  backoffLimitPerIndex: 2
  # Two pods of one shard would write to the same file.
  podReplacementPolicy: Failed
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      volumes:
        - { name: results, persistentVolumeClaim: { claimName: zipnet-sweep } }
      containers:
        - name: shard
          image: zipnet-sim
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          envFrom: [{ configMapRef: { name: zipnet-sweep } }]
          env: [{ name: RESULTS, value: /results }]
          volumeMounts: [{ name: results, mountPath: /results }]
          resources:
            requests: { cpu: "1" }
            # The simulator starts one run per CPU of the limit.
            limits: { cpu: "2", memory: 1Gi }
          command:
            - sh
            - -c
            - |
              RESULTS=$RESULTS${SWEEP:+/$SWEEP}
              mkdir -p "$RESULTS"
              shard=$((JOB_COMPLETION_INDEX + 1))
              zipnet-sim run $ARGUMENTS --shard "$shard/$SHARDS" --format json \
                --traces "$RESULTS/traces" >"$RESULTS/shard-$shard.part"
              code=$?
              # A shard that was killed is retried. The merge judges every other outcome.
              if [ "$code" -gt 125 ]; then exit "$code"; fi
              mv "$RESULTS/shard-$shard.part" "$RESULTS/shard-$shard.jsonl"
---
apiVersion: batch/v1
kind: Job
metadata:
  name: zipnet-sweep-merge
spec:
  backoffLimit: 0
  podFailurePolicy:
    rules:
      - { action: Ignore, onPodConditions: [{ type: DisruptionTarget, status: "True" }] }
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      volumes:
        - { name: results, persistentVolumeClaim: { claimName: zipnet-sweep } }
      containers:
        - name: merge
          image: zipnet-sim
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          envFrom: [{ configMapRef: { name: zipnet-sweep } }]
          env: [{ name: RESULTS, value: /results }]
          volumeMounts: [{ name: results, mountPath: /results }]
          resources:
            requests: { cpu: 100m, memory: 256Mi }
          command:
            - sh
            - -c
            - |
              RESULTS=$RESULTS${SWEEP:+/$SWEEP}
              mkdir -p "$RESULTS"
              # Otherwise every shard fails at once, and this Job would wait for them.
              if ! touch "$RESULTS/report.html"; then
                echo "error: the volume must be writable for user or group 65532" >&2
                exit 78
              fi
              waited=0
              while set -- "$RESULTS"/shard-*.jsonl; [ ! -e "$1" ] || [ "$#" -lt "$SHARDS" ]; do
                if [ "$waited" -ge "$WAIT_SECONDS" ]; then break; fi
                sleep 1
                waited=$((waited + 1))
              done
              if [ ! -e "$1" ]; then
                echo "error: no shard has finished" >&2
                exit 3
              fi
              exec zipnet-sim merge "$@" --traces "$RESULTS/traces" \
                --junit "$RESULTS/junit.xml" --report "$RESULTS/report.html"
