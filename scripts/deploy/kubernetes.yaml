# A secure three-node cluster. See docs/operations/deploy.md.
apiVersion: v1
kind: Service
metadata:
  name: meridian-nodes
spec:
  clusterIP: None
  # Nodes must find each other before any is ready.
  publishNotReadyAddresses: true
  selector: {app: meridian}
  ports:
    - {name: rpc, port: 7433}
    - {name: http, port: 7480}
---
apiVersion: v1
kind: Service
metadata:
  name: meridian
spec:
  selector: {app: meridian}
  ports:
    - {name: sql, port: 7432}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: meridian
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: meridian}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: meridian
spec:
  serviceName: meridian-nodes
  replicas: 3
  # No node is ready without a quorum, so they must start together.
  podManagementPolicy: Parallel
  # Lets a restarted node catch up before the next one stops.
  minReadySeconds: 30
  selector:
    matchLabels: {app: meridian}
  template:
    metadata:
      labels: {app: meridian}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # --drain-grace, and time to transfer the leases.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 7432
        runAsGroup: 7432
        fsGroup: 7432
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: meridian}
      topologySpreadConstraints:
        # DoNotSchedule would keep the pods off hosts without a zone label.
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: meridian}
      containers:
        - name: meridian
          # Replace this with the image that you have pushed.
          image: registry.invalid/meridian:VERSION
          # Adds --locality if the pod has a region or a zone, unless the arguments have one.
          command:
            - sh
            - -c
            - |
              tiers="${REGION:+,region=$REGION}${ZONE:+,zone=$ZONE}"
              case " $*" in *" --locality"*) tiers= ;; esac
              exec meridian "$@" ${tiers:+--locality="${tiers#,}"}
            - sh
          args:
            - start
            - --data=/var/lib/meridian/data
            - --certs-dir=/certs
            - --join=meridian-0.meridian-nodes:7433,meridian-1.meridian-nodes:7433,meridian-2.meridian-nodes:7433
            - --advertise-addr=$(POD_NAME).meridian-nodes:7433
            - --sql-addr=0.0.0.0:7432
            - --rpc-addr=0.0.0.0:7433
            - --http-addr=0.0.0.0:7480
            - --log-format=json
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # Kubernetes 1.35 and later copy these labels from the pod's host.
            - name: REGION
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/region']"}
            - name: ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
          ports:
            - {name: sql, containerPort: 7432}
            - {name: rpc, containerPort: 7433}
            - {name: http, containerPort: 7480}
          # The HTTP port opens after the storage engine has recovered.
          startupProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          # A node sizes its caches from the memory limit. A CPU limit would delay heartbeats.
          resources:
            requests: {cpu: "2", memory: 8Gi}
            limits: {memory: 8Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/meridian}
            - {name: certs, mountPath: /certs, readOnly: true}
            - {name: spill, mountPath: /tmp}
      volumes:
        - name: certs
          # Mode 0440: a node refuses a key that everybody can read.
          secret: {secretName: meridian-certs, defaultMode: 288}
        - name: spill
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
