// Package demo implements `marsd demo`, which shows MARS without any setup. It runs a cluster of three nodes on
// loopback addresses in a temporary directory, and explains each step.
//
// It has two lists of steps. The story (story.go) applies a cluster.yaml, and shows an automatic failover, the
// healing of a block, and a point-in-time recovery. The tour (tour.go) shows the commands of the original MARS and their
// symlinks. Both end with beta as the primary of r0, and with the same last line, on which scripts rely.
//
// # Guarantees
//
//   - It needs nothing but the marsd binary: the daemons are the same binary,
//     marsadm runs inside the process, the filesystem image is part of it.
//   - Every command that is shown has been executed as shown, apart from the directories of files; every value that is
//     shown was read from the node's tree after that.
//   - Every line that begins with "ok" states something that has been checked.
//   - Run returns nil only if everything that was written has been read back on
//     another node and all disks are equal.
//   - Nothing is left behind, whichever way it ends, unless Options.Keep is set. The
//     daemons do not even survive a kill -9 of the demo.
//
// # Non-guarantees
//
//   - It is not a benchmark: the nodes share one machine and one disk.
package demo
