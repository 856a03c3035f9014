# The manifests as they are packaged, for nodes without an NBD driver.
namespace: mars
resources: [../manifests]
components: [../manifests/snapshots]
configMapGenerator:
  - name: marsd
    behavior: merge
    options: {disableNameSuffixHash: true}
    files: [marsd.conf]
patches:
  - patch: | # no pod of a test loads a module into the kernel of the machine
      apiVersion: apps/v1
      kind: DaemonSet
      metadata: {name: marsd, namespace: mars}
      spec:
        template:
          spec:
            initContainers: [{name: modprobe, $patch: delete}]
            volumes: [{name: modules, $patch: delete}]
