apiVersion: v1
kind: Namespace
metadata:
  name: mars
  labels: {pod-security.kubernetes.io/enforce: privileged}
---
# The first node writes the cluster secret here, and the others join with it.
apiVersion: v1
kind: Secret
metadata: {name: mars-cluster}
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.mars}
spec:
  attachRequired: false # the driver itself keeps a volume on one node
  storageCapacity: true
  fsGroupPolicy: File
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: mars}
provisioner: csi.mars
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
parameters:
  copies: "2"
  replaceAfter: 30m
---
# A node with the last healthy copy of a volume runs a pod with this label. The budget is never met, so a drain waits.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: mars-last-copy}
spec:
  minAvailable: 100000
  selector:
    matchLabels: {app.kubernetes.io/name: mars-last-copy}
