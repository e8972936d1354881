# Followers of a chain in Kubernetes. docs/guides/follower.md, "Run in Kubernetes", explains it. It also makes their
# Secrets: cairn-founding with the genesis, and cairn-http with the tokens and the TLS certificate.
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
  # To reach the uploads of both, list https://cairn-0.cairn-peers:26601 and https://cairn-1.cairn-peers:26601 in ownNodes.
  sessionAffinity: ClientIP
  selector: { app: cairn }
  ports: [{ name: https, port: 26601 }]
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
              test -e /data/node.key || cairn join /data /chain/genesis.json --name "$HOSTNAME" --yes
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
            - { name: CAIRN_HTTP_TOKENS_FILE, value: /http/tokens }
            - { name: CAIRN_HTTP_CERTIFICATE, value: /http/tls.crt }
            - { name: CAIRN_HTTP_CERTIFICATE_KEY, value: /http/tls.key }
            # For commands under kubectl exec, which find the node's local token under HOME.
            - { name: HOME, value: /tmp }
            - { name: CAIRN_URL, value: "https://127.0.0.1:26601" }
            - { name: NODE_EXTRA_CA_CERTS, value: /http/ca.crt }
            # Three quarters of the container's memory.
            - { name: CAIRN_NODE_MEMORY_MEGABYTES, value: "1536" }
            - { name: NODE_COMPILE_CACHE, value: /tmp/cache }
          resources:
            # The request is also the weight of the node among busy pods. A limit of CPU would pause it.
            requests: { cpu: "1", memory: 2Gi }
            limits: { memory: 2Gi }
          livenessProbe:
            httpGet: { path: /health/live, port: 26601, scheme: HTTPS }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: 26601, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: http, mountPath: /http, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: http, secret: { secretName: cairn-http, defaultMode: 0440 } }
        # A Secret holds 1 MiB. Put a larger genesis.state on a volume beside genesis.json, and use this line instead:
        # - { name: chain, persistentVolumeClaim: { claimName: cairn-chain, readOnly: true } }
        - { name: chain, secret: { secretName: cairn-founding, defaultMode: 0440 } }
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
