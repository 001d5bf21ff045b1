# One pod works while the other stands by. Needs nodes.yaml.
#
# A standby does not start the worker, so a broken image passes its probes, and fails only when it
# takes over. Test the image before you roll it out.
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
          command: [redlock, run, -v, --single-child, --wait, forever, worker, --,
                    sh, -c, "touch /tmp/active && exec worker"]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 256Mi}} # fit these to your worker
          envFrom: [{configMapRef: {name: redlock}}]
          volumeMounts: [{name: secret, mountPath: /etc/redlock-secret, readOnly: true}]
          # Ready: this pod reaches the nodes, and some pod holds the lock. So an update with a wrong
          # password stops before it ends an old pod. The standby is ready too, but has no open port. So
          # if a Service sends traffic to the worker, probe that port instead, and set
          # strategy: {type: Recreate}, because a rolling update would wait for the standby forever.
          # On nodes that have just started, no pod gets the lock, or becomes ready, for one --ttl (20 s).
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
