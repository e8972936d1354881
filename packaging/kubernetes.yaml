# Followers of a chain in Kubernetes. docs/guides/follower.md, "Run in Kubernetes", explains it. They need a token,
# and the folder founding with genesis.json, and with genesis.state if the chain has that file:
#   kubectl create configmap cairn --from-file=founding
#   kubectl create secret generic cairn --from-literal=token="$(openssl rand -hex 16)"
# The nodes fetch isolated code from their peers. The image is the one that the guide builds, so load it into the cluster, or
# name your registry in both places.
apiVersion: v1
kind: Service
metadata:
  name: cairn-peers
spec:
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: cairn }
  ports: [{ name: peers, port: 26600 }]
---
apiVersion: v1
kind: Service
metadata:
  name: cairn
spec:
  # A request for a private document is signed for one node, and an upload lies on one node. So each client stays with one.
  # To reach the uploads of both, list http://cairn-0.cairn-peers:26601 and http://cairn-1.cairn-peers:26601 in ownNodes.
  sessionAffinity: ClientIP
  selector: { app: cairn }
  ports: [{ name: http, port: 26601 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cairn
spec:
  serviceName: cairn-peers
  replicas: 2
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: cairn }
  template:
    metadata:
      labels: { app: cairn }
    spec:
      # Kubernetes would set variables that begin with CAIRN_ for the services above.
      enableServiceLinks: false
      # The node is not process 1 then, so a signal ends it in every phase of its start.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
      initContainers:
        - name: init
          image: cairn
          imagePullPolicy: IfNotPresent
          command:
            - sh
            - -ec
            - |
              test -e /data/node.key || cairn join /data /chain/genesis.json --name "$HOSTNAME"
              chmod 600 /data/node.key /data/config.toml
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: chain, mountPath: /chain }
      containers:
        - name: node
          image: cairn
          imagePullPolicy: IfNotPresent
          args: [start, /data]
          env:
            - { name: CAIRN_P2P_LISTEN, value: "0.0.0.0:26600" }
            - { name: CAIRN_P2P_PEERS, value: "cairn-peers:26600" }
            - { name: CAIRN_HTTP_LISTEN, value: "0.0.0.0:26601" }
            - { name: CAIRN_HTTP_TOKEN, valueFrom: { secretKeyRef: { name: cairn, key: token } } }
            - { name: CAIRN_HTTP_READ_WITHOUT_TOKEN, value: "false" }
            # For commands under kubectl exec.
            - { name: CAIRN_TOKEN, valueFrom: { secretKeyRef: { name: cairn, key: token } } }
            # Three quarters of the container's memory.
            - { name: CAIRN_NODE_MEMORY_MEGABYTES, value: "1536" }
            - { name: NODE_COMPILE_CACHE, value: /tmp/cache }
          resources:
            # The request is also the weight of the node among busy pods. A limit of CPU would pause it.
            requests: { cpu: "1", memory: 2Gi }
            limits: { memory: 2Gi }
          livenessProbe:
            httpGet: { path: /health/live, port: 26601 }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: 26601 }
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
      volumes:
        # A ConfigMap holds 1 MiB. Put a larger genesis.state on a volume beside genesis.json, and use this line instead:
        # - { name: chain, persistentVolumeClaim: { claimName: cairn-chain, readOnly: true } }
        - { name: chain, configMap: { name: cairn } }
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
