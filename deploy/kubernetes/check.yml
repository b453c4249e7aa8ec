# Only for restoring a backup: a pod that tries it while the present volumes still exist. See ../README.md.
apiVersion: v1
kind: Pod
metadata:
  name: compasso-check
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    runAsGroup: 1000
    fsGroup: 1000
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: check
      image: compasso
      imagePullPolicy: IfNotPresent
      command: [sleep, infinity]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      env:
        - name: CLUSTER_SECRET
          valueFrom:
            secretKeyRef: { name: compasso, key: secret }
