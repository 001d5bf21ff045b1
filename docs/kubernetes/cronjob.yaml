# A scheduled job that runs once, even if it is started twice within five minutes. Needs nodes.yaml.
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "0 2 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0 # a second pod would find the key kept by --min-hold, and hide the failure
      template:
        spec:
          restartPolicy: Never
          securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
          containers:
            - name: report
              image: example.com/report # with redlock and report
              # Without --max-hold, a job that hangs would block all later ones.
              command: [redlock, run, --exit-held, "0", --min-hold, 5m, --max-hold, 1h, report, --,
                        report, --all]
              securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
              envFrom: [{configMapRef: {name: redlock}}]
              volumeMounts: [{name: secret, mountPath: /etc/redlock-secret, readOnly: true}]
          volumes: [{name: secret, secret: {secretName: redlock}}]
