# A pod with a shell for each volume of zmqnet.yml, to put a backup there while the replicas are
# stopped. docs/guides/deploy.md has the steps.
apiVersion: v1
kind: List
items:
  - apiVersion: v1
    kind: Pod
    metadata:
      name: zmqnet-restore-0
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      securityContext: &security
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers: &containers
        - name: shell
          image: busybox:1.37
          command: [sleep, "86400"]
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-zmqnet-0}
  - apiVersion: v1
    kind: Pod
    metadata:
      name: zmqnet-restore-1
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      securityContext: *security
      containers: *containers
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-zmqnet-1}
  - apiVersion: v1
    kind: Pod
    metadata:
      name: zmqnet-restore-2
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      securityContext: *security
      containers: *containers
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-zmqnet-2}
