# Adds VolumeSnapshots. The cluster needs their definitions and the snapshot controller.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - snapshots.yaml
patches:
  - target: {kind: Deployment, name: mars-controller}
    patch: |
      - op: add
        path: /spec/template/spec/containers/-
        value:
          name: snapshotter
          image: registry.k8s.io/sig-storage/csi-snapshotter:v8.7.1
          args: [--leader-election, --feature-gates=CSIVolumeGroupSnapshot=false]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: socket, mountPath: /run/csi}]
