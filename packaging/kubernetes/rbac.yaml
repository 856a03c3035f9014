# A new node finds the cluster secret, and a member to join.
apiVersion: v1
kind: ServiceAccount
metadata: {name: marsd}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: marsd}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [mars-cluster], verbs: [get, patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: marsd}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: marsd}
subjects: [{kind: ServiceAccount, name: marsd, namespace: mars}]
---
# The node service reads whether a node is drained or out of service.
apiVersion: v1
kind: ServiceAccount
metadata: {name: mars-node}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: mars-node}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: mars-node}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: mars-node}
subjects: [{kind: ServiceAccount, name: mars-node, namespace: mars}]
---
# It also runs the pod that keeps a node with a last copy from being drained.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: mars-node}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [get, create, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: mars-node}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: mars-node}
subjects: [{kind: ServiceAccount, name: mars-node, namespace: mars}]
---
# Without this policy, that right would let one node start any pod on the other nodes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: mars-node}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, DELETE], resources: [pods]}]
  matchConditions:
    - {name: driver, expression: "request.userInfo.username == 'system:serviceaccount:' + request.namespace + ':mars-node'"}
  variables:
    - {name: node, expression: "request.userInfo.extra['authentication.kubernetes.io/node-name'][0]"}
  validations:
    - message: the driver manages only the guard pod of its own node, which gets no credentials
      expression: >-
        request.name == 'mars-last-copy-' + variables.node && (object == null ||
        object.spec.nodeName == variables.node && object.spec.serviceAccountName == 'default' &&
        !has(object.spec.volumes) && !has(object.spec.initContainers) && object.spec.containers.all(c, !has(c.env) && !has(c.envFrom)))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: mars-node}
spec: {policyName: mars-node, validationActions: [Deny]}
---
# The controller reads claims, nodes and pods to place volumes and to move pods. The other rights are for the sidecars.
apiVersion: v1
kind: ServiceAccount
metadata: {name: mars-controller}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: mars-controller}
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, delete]} # only the parameter autoFailover needs delete
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes, volumeattributesclasses], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: mars-controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: mars-controller}
subjects: [{kind: ServiceAccount, name: mars-controller, namespace: mars}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: mars-controller}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
  - {apiGroups: [storage.k8s.io], resources: [csistoragecapacities], verbs: [get, list, watch, create, update, delete]}
  - {apiGroups: [""], resources: [pods], verbs: [get]}
  - {apiGroups: [apps], resources: [replicasets], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: mars-controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: mars-controller}
subjects: [{kind: ServiceAccount, name: mars-controller, namespace: mars}]
