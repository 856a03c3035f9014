# Installs marsd and the CSI driver on all Linux nodes: see docs/integrate/KUBERNETES.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: mars
resources:
  - cluster.yaml
  - rbac.yaml
  - marsd.yaml
  - node.yaml
  - controller.yaml

# For VolumeSnapshots, in a cluster that has the snapshot controller:
#components:
#  - snapshots

images:
  - {name: mars, newName: localhost/mars, newTag: latest} # where you have put the image of `make image`

configMapGenerator:
  - name: marsd
    options: {disableNameSuffixHash: true}
    files:
      - marsd.conf # a file NODE.conf in this list replaces it on that node
