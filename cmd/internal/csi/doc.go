// Package csi implements the CSI services, through which Kubernetes provisions and mounts replicated volumes. A
// volume is a resource with disks in pools.
//
// The controller and the node services have no connection to each other, and no state in memory. Each works on the tree
// of its own node, and keeps its records there as annotations (records.go). Only a member itself can take a snapshot or
// set its retention, so the controller records a task, and the agent of that node records the result (agent.go).
//
// # Guarantees
//
//   - Each call can be repeated after a kill at any point.
//   - A volume is staged on one node at a time (role.go). The driver forces a failover only from a node that is
//     unreachable and that Kubernetes has marked out of service, and only within the RPO limit of the parameters.
//   - A volume whose access is not local is attached remotely instead, during a migration on two nodes (open.go). The
//     driver closes an attachment by force only on a node that is unreachable and out of service.
//   - With automatic failover, marsd promotes a standby, and an attached node that is not ready counts as out of
//     service. The driver deletes a pod by force only if its node is unreachable and not ready, and all its volumes are
//     fenced (move.go).
//   - A volume with a source cannot be staged before all replicas have its content.
//   - A pod gets only a working mount of the present device of its volume. A failed call leaves no mount (stage.go).
//   - Only an empty volume is formatted, and never one that has had a file system (format.go).
//   - The volumes of a pod share their nodes while these have room (placement.go).
//   - A drained node hands over the primary role of its unmounted volumes (drain.go).
//   - The driver deletes only the resources and snapshots that it has made.
//   - No I/O of applications passes through the driver.
//
// # Non-guarantees
//
//   - A node that was marked out of service although it runs keeps serving its pods. That is a split brain.
//   - A snapshot is on one node, and is lost with it.
//   - Only one controller may get calls at a time. The sidecars elect it.
package csi
