# Only for restoring a backup: a new volume for the first node, and a pod in which to fill it. See ../README.md.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-compasso-0
  labels: { app: compasso }
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 10Gi }
---
apiVersion: v1
kind: Pod
metadata:
  name: compasso-restore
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
    - name: restore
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
      volumeMounts:
        - { name: data, mountPath: /data }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-compasso-0 }
