# A producer in Kubernetes. docs/guides/follower.md, "Run in Kubernetes", explains it. It also makes the Secret
# cairn-http, with the tokens and the TLS certificate.
# On an empty volume the pod waits for its operator, so a lost volume never starts a node by itself. The image is the one that the
# guide builds, so load it into the cluster, or name your registry in both places.
apiVersion: v1
kind: Service
metadata:
  name: cairn-producer-peers
spec:
  # The other organisations connect here, so the address must stay the same.
  type: LoadBalancer
  # A node is not ready until it has peers.
  publishNotReadyAddresses: true
  selector: { app: cairn-producer }
  ports: [{ name: peers, port: 26600 }]
---
apiVersion: v1
kind: Service
metadata:
  name: cairn-producer
spec:
  selector: { app: cairn-producer }
  ports: [{ name: https, port: 26601 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cairn-producer
spec:
  serviceName: cairn-producer-peers
  # A producer is one node with one key. For another producer, copy this file with other names.
  replicas: 1
  # Under the default policy, Kubernetes updates no pod that is not ready, and a producer is not while its chain stands.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: cairn-producer }
  template:
    metadata:
      labels: { app: cairn-producer }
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
        - name: setup
          image: cairn
          imagePullPolicy: IfNotPresent
          command:
            - sh
            - -ec
            - |
              if ! test -e /data/genesis.json; then
                echo "waiting: run cairn member and cairn join in this container, and then touch /tmp/joined"
                until test -e /tmp/joined; do sleep 1; done
              fi
              chmod 600 /data/node.key /data/config.toml
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
      containers:
        - name: node
          image: cairn
          imagePullPolicy: IfNotPresent
          args: [start, /data]
          env:
            - { name: CAIRN_P2P_LISTEN, value: "0.0.0.0:26600" }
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
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
