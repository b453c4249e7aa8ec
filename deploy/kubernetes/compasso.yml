# Three nodes. They need your image, and the secret compasso: see ../README.md.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: compasso
spec:
  # PEERS must name each of them.
  replicas: 3
  serviceName: compasso-peers
  # No node is ready before the others have started.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: compasso }
  template:
    metadata:
      labels: { app: compasso }
    spec:
      terminationGracePeriodSeconds: 330
      automountServiceAccountToken: false
      # Otherwise a service named broker or amqp would set BROKER_PORT or AMQP_PORT.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Pods share a machine only if there are fewer than three. Add minDomains: 3 to forbid that too.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app: compasso }
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: compasso }
      containers:
        - name: node
          image: compasso
          imagePullPolicy: IfNotPresent
          env:
            - { name: AMQP_MANAGEMENT_PORT, value: '15672' }
            - name: PEERS
              value: compasso-0.compasso-peers,compasso-1.compasso-peers,compasso-2.compasso-peers
            - { name: CLUSTER_SECRET_FILE, value: /secret/secret }
            # The names under which clients ask the console. Add that of your ingress.
            - { name: HTTP_HOSTS, value: compasso }
            # For RabbitMQ's clients, make the secret compasso-tls, and enable these.
            #- { name: LISTENER_CERT_FILE, value: /tls/tls.crt }
            #- { name: LISTENER_KEY_FILE, value: /tls/tls.key }
          ports:
            - { name: broker, containerPort: 5555 }
            - { name: proxy, containerPort: 5558 }
            - { name: amqp, containerPort: 5672 }
            - { name: management, containerPort: 15672 }
            - { name: http, containerPort: 8080 }
            - { name: health, containerPort: 9110 }
          # An update of parallel pods ignores minReadySeconds, and other pods that are not ready. So the pod waits itself.
          lifecycle:
            preStop:
              exec: { command: [/app/scripts/container/await-peers, '300'] }
          readinessProbe:
            httpGet: { path: /healthz, port: health }
            periodSeconds: 3
            timeoutSeconds: 3
          # /healthz fails without a majority, which no restart brings back. /metrics fails only if the process hangs.
          livenessProbe:
            httpGet: { path: /metrics, port: health }
            periodSeconds: 20
            timeoutSeconds: 15
            failureThreshold: 6
          resources:
            requests: { cpu: 250m, memory: 1Gi }
            # The listener's messages and buffers may take about 1 GB before clients are held back.
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: backup, mountPath: /backup }
            - { name: tmp, mountPath: /tmp }
            - { name: secret, mountPath: /secret }
            - { name: tls, mountPath: /tls }
      volumes:
        - { name: backup, emptyDir: {} }
        - { name: tmp, emptyDir: {} }
        - name: secret
          secret: { secretName: compasso, defaultMode: 0440 }
        - name: tls
          secret: { secretName: compasso-tls, defaultMode: 0440, optional: true }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
# The pods' names. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: compasso-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: compasso }
  ports:
    - { name: health, port: 9110 }
---
# One name for clients, which leads to any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: compasso
spec:
  selector: { app: compasso }
  ports:
    - { name: broker, port: 5555 }
    - { name: proxy, port: 5558 }
    - { name: amqp, port: 5672 }
    - { name: management, port: 15672 }
    - { name: http, port: 8080 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: compasso
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: compasso }
