# A scheduled job that runs once, even if it is started twice within five minutes. Needs nodes.yaml.
# A run that fails or is evicted is not repeated before the next one is due, so it must not exit with 0.
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "0 2 * * *"
  timeZone: Etc/UTC
  # The lock keeps runs apart. With Forbid, one pod that never starts or whose machine has died would
  # block all later runs, and Replace would delete a pod at work.
  concurrencyPolicy: Allow
  jobTemplate:
    spec:
      activeDeadlineSeconds: 21600 # fails a Job whose pod never starts; keep it well above --max-hold
      backoffLimit: 0 # a second pod would find the key kept by --min-hold, and hide the failure
      template:
        spec:
          restartPolicy: Never
          securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
          containers:
            - name: report
              image: example.com/report # with redlock and report
              # Without --max-hold, a job that hangs would block all later ones. Nodes that lose
              # their volumes forget a finished run. To keep a second start from repeating it even then,
              # add --restart-guard=strict, and see the delay in nodes.yaml.
              command: [redlock, run, --exit-held, "0", --min-hold, 5m, --max-hold, 1h, report, --,
                        report, --all]
              securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
              resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 256Mi}} # fit these to your job
              envFrom: [{configMapRef: {name: redlock}}]
              volumeMounts: [{name: secret, mountPath: /etc/redlock-secret, readOnly: true}]
          volumes: [{name: secret, secret: {secretName: redlock}}]
