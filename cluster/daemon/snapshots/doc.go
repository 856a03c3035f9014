// Package snapshots makes the snapshots of a node available to commands and clients. A Keeper carries out the requests
// of marsadm for one resource, exports its snapshots, and publishes their states. Room limits the space of all
// snapshots of the node.
//
// The store is the only record of which snapshots exist. Each request is carried out once, and the status links only
// report the state.
//
// # Guarantees
//
//   - A request takes at most one snapshot, and only while marsadm renews it. An existing name is refused.
//   - Only a valid request on this node deletes a named snapshot. A temporary one ends with the lease of its request.
//   - A snapshot has an export for each volume that existed then, and is in use if one of them is. The export of a
//     volume that is removed ends.
//   - Users of snapshots never delay a detach or the end of marsd. A handover does not concern them.
//   - Clients of a named snapshot survive a reload, and users of its kernel device a restart. After a kill the device
//     of a writable snapshot is removed, because writes that were answered can be lost.
//
// # Non-guarantees
//
//   - Temporary snapshots end with marsd, also at a reload, and when the disk is detached.
//   - The published users and space of a snapshot can be a few seconds old.
package snapshots
