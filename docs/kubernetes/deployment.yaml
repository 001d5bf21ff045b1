# One pod works while the other stands by. Needs nodes.yaml.
apiVersion: apps/v1
kind: Deployment
metadata: {name: worker}
spec:
  replicas: 2
  selector: {matchLabels: {app: worker}}
  template:
    metadata: {labels: {app: worker}}
    spec:
      terminationGracePeriodSeconds: 30 # longer than the worker's longest task
      securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: worker
          image: example.com/worker # with redlock, worker, sh and curl
          # /tmp/active marks the pod that works. Keep it off volumes, so that a restart removes it.
          # strict: if all nodes are replaced at once, the holder may be slow to find their addresses.
          command: [redlock, run, -v, --restart-guard=strict, --single-child, --wait, forever, worker, --,
                    sh, -c, "touch /tmp/active && exec worker"]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          envFrom: [{configMapRef: {name: redlock}}]
          volumeMounts: [{name: secret, mountPath: /etc/redlock-secret, readOnly: true}]
          # Ready: this pod reaches the nodes, and some pod holds the lock. So an update with a wrong
          # password stops before it ends an old pod.
          readinessProbe:
            exec: {command: [redlock, ttl, worker]}
            timeoutSeconds: 5
          # Alive: the pod stands by, or its worker answers. The worker has 50 s to start.
          livenessProbe:
            exec: {command: [sh, -c, "test ! -e /tmp/active || curl -fsS -m 4 http://127.0.0.1:8080/healthz"]}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
      volumes: [{name: secret, secret: {secretName: redlock}}]
