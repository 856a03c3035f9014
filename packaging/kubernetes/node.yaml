apiVersion: apps/v1
kind: DaemonSet
metadata: {name: mars-node}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: mars-node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: mars-node}
    spec:
      serviceAccountName: mars-node
      priorityClassName: system-node-critical
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      containers:
        - name: driver
          image: mars
          imagePullPolicy: IfNotPresent
          args: [node]
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          securityContext: {privileged: true} # it mounts file systems for other pods
          terminationMessagePath: /tmp/termination-log # /dev is that of the node
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          volumeMounts:
            - {name: socket, mountPath: /run/csi}
            - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional}
            - {name: tree, mountPath: /mars}
            - {name: sockets, mountPath: /run/mars}
            - {name: dev, mountPath: /dev}
        - name: registrar
          image: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.18.0
          args: [--kubelet-registration-path=/var/lib/kubelet/plugins/csi.mars/socket]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: socket, mountPath: /run/csi}
            - {name: registration, mountPath: /registration}
      volumes:
        - {name: socket, hostPath: {path: /var/lib/kubelet/plugins/csi.mars, type: DirectoryOrCreate}}
        - {name: registration, hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}}
        - {name: kubelet, hostPath: {path: /var/lib/kubelet, type: Directory}}
        - {name: tree, hostPath: {path: /var/lib/mars/tree, type: DirectoryOrCreate}}
        - {name: sockets, hostPath: {path: /run/mars, type: DirectoryOrCreate}}
        - {name: dev, hostPath: {path: /dev, type: Directory}}
