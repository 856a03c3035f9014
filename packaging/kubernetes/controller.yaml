apiVersion: apps/v1
kind: Deployment
metadata: {name: mars-controller}
spec:
  replicas: 1 # mounts and failovers do not need it
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: mars-controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: mars-controller}
    spec:
      serviceAccountName: mars-controller
      priorityClassName: system-cluster-critical
      tolerations: # it moves the pods of a failed node, so it must not wait there for the usual five minutes
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAffinity: # it works on the tree of its node
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: marsd}
      containers:
        - name: driver
          image: mars
          imagePullPolicy: IfNotPresent
          args: [controller]
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          volumeMounts:
            - {name: socket, mountPath: /run/csi}
            - {name: tree, mountPath: /mars}
        - name: provisioner
          image: registry.k8s.io/sig-storage/csi-provisioner:v6.4.1
          args:
            - --leader-election
            - --timeout=1m
            - --retry-interval-max=30s
            - --worker-threads=8
            - --default-fstype=ext4
            - --extra-create-metadata
            - --enable-capacity
            - --capacity-ownerref-level=2
            - --capacity-poll-interval=30s
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: socket, mountPath: /run/csi}]
        - name: resizer
          image: registry.k8s.io/sig-storage/csi-resizer:v2.3.1
          args: [--leader-election, --timeout=1m, --handle-volume-inuse-error=false]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: socket, mountPath: /run/csi}]
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: tree, hostPath: {path: /var/lib/mars/tree, type: DirectoryOrCreate}}
