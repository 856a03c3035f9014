// Package kernel gives a resource a block device: with the NBD or the ublk driver of Linux (Kernel, Device), or with
// nbdfuse and a loop device where there is no such driver (Fuse, FuseDevice). It knows the kernel and its devices, but
// no logs and no cluster, and the NBD server only as a function that serves sockets (Spec.Serve). The timeouts below
// apply only to NBD. docs/internals/design/kernel.md has the states, and the facts about the kernel that they depend on.
//
// # Guarantees
//
//   - The device outlives its server (P14): when the server ends, stops, is killed or replaced, I/O waits until the next one has
//     found the device by its marker, or by the index that the node has stored, and serves it. The kernel sends requests in
//     flight again; Config.Timeout limits how long that takes.
//   - A request that takes longer than Config.Timeout is a pause, not an error, however long it takes, unless the server itself
//     replies with an error.
//   - Both timeouts of the driver are always set, never only one of them.
//   - Detach fails with ErrInUse and changes nothing while the kernel reports a user of the device, or still writes cached data
//     of a former user. The link is removed before the device.
//   - A new writable device gets its link only when it accepts writes and passes FLUSH on, whatever was set for its number.
//   - Only devices with the marker of this node are changed.
//   - State.Err contains the reason why a device does not work, and the failed step is repeated.
//   - A device has the logical block size of its Spec, and keeps it as long as the Spec is attached.
//
// # Non-guarantees
//
//   - If no server comes back within Config.DeadConn, the kernel answers requests with EIO.
//   - On kernels without markers (before 5.14) it is not noticed if another program removes the device and makes one of its own
//     with the same index.
//   - A process that opens the device between the last check and the disconnect gets EIO.
//   - A FuseDevice ends with its server, and keeps its size.
//   - Processes whose descriptors this process may not inspect do not count as users.
//   - Neither do users inside the kernel that are not exclusive, except loop devices and the targets that configfs shows.
package kernel
