// Package e2e runs the real marsd and marsadm with real clients. It mocks nothing, and most of its clients come from other
// projects.
//
// The harness (harness*_test.go) builds marsd and marsadm once per run.
// A cluster is a set of processes on loopback addresses of its own, or in network namespaces if the test cuts or
// throttles connections (harness_netns_test.go).
//
// For networks that delay, drop or corrupt data, package faultnet is a proxy between the addresses that two nodes know of
// each other (network_hostile_test.go).
//
// Power cuts (power*_test.go) are simulated: /mars and the disk of a node are disks of package crashdisk. The node starts
// again with contents that these disks could have had at any moment of the run.
//
// This package is not meant for other programs: use mars/cluster/admin. Its exported names stay, so that programs
// written for a released version compile.
//
// # Subjects
//
// The name of each file begins with its subject. All subjects are one package, so that they share one build of the
// programs, and tests that mostly wait run beside each other.
//
//	advice     the commands that status and why advise
//	cli        marsadm, scripts, links that are set by hand, the Go library
//	cluster    nodes that join, leave, or are cloned, rebuilt or restored; the tree
//	device     NBD clients, FUSE and file systems
//	disk       disks that fail, grow or are exchanged
//	failover   handovers, takeovers, split brains, sync modes
//	harness    clusters, containers, loads and observers for the other subjects
//	libvirt    the hook, with a real guest
//	log        rotation, damage and delayed replay
//	manual     the examples of the manual
//	network    slow, cut and faulty lines
//	pools      disks that marsd makes, moves and deletes
//	power      power cuts and killed daemons
//	released   trees, logs and nodes of the released versions
//	scenario   the life of a resource from end to end
//	service    packages, systemd, Pacemaker, reloads
//	snapshot   snapshots and the past
//	space      a full /mars, and emergency mode
//	status     status, the page and metrics
//	sync       full syncs
//	trust      keys, tokens, backup nodes and the secret
//	verify     comparisons of the copies
//	volumes    several volumes in one resource
//
// # Guarantees
//
//   - A panic, a data race or an unexpected end of a marsd fails the test that started it and prints its log.
//   - A test ends its processes by pid and removes its loop devices, mounts and namespaces. At the end TestMain fails the
//     run if any of them is left.
//   - Tests wait for predicates with a deadline.
//
// # Environment
//
//   - MARS_TESTS=all or soak adds the longer tests. With go test -race the programs have the race detector, too.
//   - MARS_SOAK=DURATION: long forms; a scenario with rounds repeats them for about that time.
//   - MARS_SEED=N repeats the random choices of a failed run.
//   - MARS_E2E_KEEP=1 keeps the directories of failed tests.
//   - MARS_PICTURES=DIR stores screenshots of the status page.
package e2e
