apiVersion: apps/v1
kind: DaemonSet
metadata: {name: marsd}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: marsd}
  updateStrategy: {type: OnDelete} # a restart pauses the volumes of its node, so the administrator chooses the time
  template:
    metadata:
      labels: {app.kubernetes.io/name: marsd}
      annotations: {kubectl.kubernetes.io/default-container: marsd}
    spec:
      serviceAccountName: marsd
      priorityClassName: system-node-critical
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}] # it has to outlast the pods that use its volumes
      hostNetwork: true # for a lasting address, and for the netlink interface of the NBD driver
      hostPID: true # to find the processes that use a device
      terminationGracePeriodSeconds: 150
      initContainers:
        - name: modprobe
          image: mars
          imagePullPolicy: IfNotPresent
          command: [sh, -c, modprobe -a nbd tcp_bbr || true] # marsd reports a missing driver
          securityContext: {readOnlyRootFilesystem: true, capabilities: {drop: [ALL], add: [SYS_MODULE]}}
          volumeMounts: [{name: modules, mountPath: /lib/modules, readOnly: true}]
      containers:
        - name: marsd
          image: mars
          imagePullPolicy: IfNotPresent
          args: [marsd, $(NODE_ADDRESS)]
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: NODE_ADDRESS, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
          securityContext: {privileged: true} # it makes block devices
          terminationMessagePath: /tmp/termination-log # /dev is that of the node
          resources:
            requests: {cpu: 100m, memory: 256Mi} # no limit: at its limit, marsd cannot write for the other pods
          readinessProbe: # new nodes join a node that is ready
            exec: {command: [marscsi, ready]}
            timeoutSeconds: 10
          volumeMounts:
            - {name: settings, mountPath: /etc/mars-settings, readOnly: true}
            - {name: keys, mountPath: /etc/mars}
            - {name: tree, mountPath: /mars}
            - {name: pool, mountPath: /var/lib/mars/pool}
            - {name: sockets, mountPath: /run/mars}
            - {name: lvm-settings, mountPath: /etc/lvm}
            - {name: lvm-locks, mountPath: /run/lock/lvm}
            - {name: dev, mountPath: /dev}
      volumes:
        - {name: settings, configMap: {name: marsd}}
        - {name: keys, hostPath: {path: /var/lib/mars/etc, type: DirectoryOrCreate}}
        - {name: tree, hostPath: {path: /var/lib/mars/tree, type: DirectoryOrCreate}}
        - {name: pool, hostPath: {path: /var/lib/mars/pool, type: DirectoryOrCreate}}
        - {name: sockets, hostPath: {path: /run/mars, type: DirectoryOrCreate}}
        - {name: lvm-settings, hostPath: {path: /etc/lvm, type: DirectoryOrCreate}}
        - {name: lvm-locks, hostPath: {path: /run/lock/lvm, type: DirectoryOrCreate}}
        - {name: dev, hostPath: {path: /dev, type: Directory}}
        - {name: modules, hostPath: {path: /lib/modules, type: Directory}}
