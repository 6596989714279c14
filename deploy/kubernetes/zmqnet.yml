# Three replicas with keys and a replicated log. docs/guides/deploy.md makes the ConfigMap and the
# Secret that they need.
#
# The replicas wait until you create the log, once:
#     kubectl exec zmqnet-0 -- zmqnet cluster create --data /var/lib/zmqnet/log
# Do not run that command in a Job or an init container, because it would start an empty log
# whenever the volumes are lost.
apiVersion: v1
kind: Service
metadata:
  name: zmqnet
  labels:
    app.kubernetes.io/name: zmqnet
spec:
  clusterIP: None
  # A replica becomes ready only after it has reached others, by their DNS names.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: zmqnet
  ports:
    - {name: mesh, port: 3264, targetPort: mesh}
    - {name: http, port: 8080, targetPort: http}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zmqnet
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: zmqnet
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zmqnet
spec:
  serviceName: zmqnet
  replicas: 3
  # A new log needs all its replicas, and an existing one a majority. In order, the first pod would
  # never become ready, and the second would never start.
  podManagementPolicy: Parallel
  # A rolling update goes on only when the last pod has stayed ready for this long.
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: zmqnet
  template:
    metadata:
      labels:
        app.kubernetes.io/name: zmqnet
    spec:
      automountServiceAccountToken: false
      # A Service named zmqnet-something would set ZMQNET_* variables, of which each replica would warn.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: zmqnet
      containers:
        - name: zmqnet
          image: zmqnet:0.6.0-dev
          args:
            - serve
            - --name=$(POD_NAME)
            - --key=/run/zmqnet/replica.key
            # Not the root of the volume: zmqnet refuses a directory that everybody can write.
            - --data=/var/lib/zmqnet/log
            - --http=0.0.0.0:8080
            - --http-token=/run/zmqnet/http.token
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: ZMQNET_PEERS
              value: /etc/zmqnet/peers.json
            # For `kubectl exec zmqnet-0 -- zmqnet status`: commands cannot use a replica's key.
            - name: ZMQNET_KEY
              value: /run/zmqnet/client.key
          ports:
            - {name: mesh, containerPort: 3264}
            - {name: http, containerPort: 8080}
          # Allows ten minutes to read the data directory.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            failureThreshold: 300
          # Not /readyz: a restart helps no replica that waits for the others, or to be set up.
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/zmqnet
            # Without subPath, so that `zmqnet reload` finds a changed ConfigMap.
            - name: peers
              mountPath: /etc/zmqnet
              readOnly: true
            # A pod does not see the keys of other replicas.
            - name: keys
              mountPath: /run/zmqnet/replica.key
              subPathExpr: $(POD_NAME).key
              readOnly: true
            - name: keys
              mountPath: /run/zmqnet/http.token
              subPath: http.token
              readOnly: true
            - name: keys
              mountPath: /run/zmqnet/client.key
              subPath: client.key
              readOnly: true
      volumes:
        - name: peers
          configMap:
            name: zmqnet-peers
        - name: keys
          secret:
            secretName: zmqnet-keys
            # 0440, for root and fsGroup. zmqnet refuses a secret with the default, 0644. Decimal,
            # because versions of YAML disagree about octal numbers.
            defaultMode: 288
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 2Gi
