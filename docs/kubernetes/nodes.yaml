# Three independent Redis nodes, each on its own machine. They need a default StorageClass, and a
# secret; see ../jobs.md.
#
# Update the nodes only while all three pods are ready, because Kubernetes may restart the last pod
# even though another one is down.
#
# To change the password, apply the steps of ../nodes.md#changing-passwords-and-certificates to the user
# "default" on each pod, and update the secret in step 2. Wait until it has reached every pod before step 3.
apiVersion: v1
kind: ConfigMap
metadata: {name: redlock}
data:
  REDLOCK_NODES: redlock-0:6379,redlock-1:6379,redlock-2:6379
  REDLOCK_PASSWORD_FILE: /etc/redlock-secret/password
---
# Each pod has its own Service. One Service for all would be one name for three servers, and a client
# that took it for a single node could get a lock that is held on the other two.
apiVersion: v1
kind: Service
metadata: {name: redlock-0}
spec:
  publishNotReadyAddresses: true # holders restore their keys as soon as they reach a restarted node
  selector: {statefulset.kubernetes.io/pod-name: redlock-0}
  ports: [{name: redis, port: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: redlock-1}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: redlock-1}
  ports: [{name: redis, port: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: redlock-2}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: redlock-2}
  ports: [{name: redis, port: 6379}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redlock}
spec:
  serviceName: redlock # older versions of Kubernetes require this field; do not create that Service
  replicas: 3
  podManagementPolicy: Parallel # OrderedReady would not replace a pod while a lower one is down
  selector: {matchLabels: {app: redlock}}
  template:
    metadata: {labels: {app: redlock}}
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app: redlock}}
      securityContext: {runAsNonRoot: true, runAsUser: 999, fsGroup: 999, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: redis
          image: redis:8-alpine
          # Like the clients, the server drops the line endings and the byte order mark of a secret from a
          # file. redis-cli in the pod does not, so give it the password with --askpass. For a final newline,
          # this will do: REDISCLI_AUTH=$(printenv REDISCLI_AUTH) redis-cli
          command:
            - sh
            - -c
            - |
              mark=$(printf '\357\273\277') cr=$(printf '\r')
              password=$(printf '%s\n' "${REDISCLI_AUTH#"$mark"}" | sed "s/$cr*\$//" | grep '[^[:space:]]')
              exec redis-server --port 6379 --requirepass "${password:?the secret is empty}" \
                --maxmemory 64mb --maxmemory-policy noeviction --dir /data --save "" --appendonly yes
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - name: REDISCLI_AUTH
              valueFrom: {secretKeyRef: {name: redlock, key: password}}
          ports: [{name: redis, containerPort: 6379}]
          volumeMounts: [{name: data, mountPath: /data}]
          # A restarted node has no vote for the longest --ttl or --max-ttl in use (with
          # --restart-guard=strict, also --min-hold), here up to a minute. Updates and drains wait for
          # readiness, so they preserve the quorum if the delay is about 10% longer than that.
          # minReadySeconds would not do: drains ignore it, and with Parallel so may updates.
          readinessProbe:
            # It does not log in, because the password may have changed since the pod's start.
            exec: {command: [sh, -c, "unset REDISCLI_AUTH; redis-cli -p 6379 PING | grep -qE 'PONG|NOAUTH'"]}
            initialDelaySeconds: 70
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 128Mi}
  volumeClaimTemplates: # so that a restarted node remembers which scheduled jobs have run
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: redlock}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: redlock}}
