// Package e2e runs the real marsd and marsadm with real clients. It mocks nothing, and most of its clients come from other
// projects.
//
// The harness (harness_test.go, node_test.go) builds marsd and marsadm once per run, in the long tier with the race
// detector. A cluster is a set of processes on loopback addresses of its own, or in network namespaces if the test cuts or
// throttles connections (netns_test.go).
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
// # Guarantees
//
//   - A panic, a data race or an unexpected end of a marsd fails the test that started it and prints its log.
//   - A test ends its processes by pid and removes its loop devices, mounts and namespaces. At the end TestMain fails the
//     run if any of them is left.
//   - Tests wait for predicates with a deadline.
//
// # Environment
//
//   - MARS_SOAK=DURATION: long forms; a scenario with rounds repeats them for about that time.
//   - MARS_SEED=N repeats the random choices of a failed run.
//   - MARS_SKIPS=FILE collects the skipped tests with their reasons.
//   - MARS_E2E_KEEP=1 keeps the directories of failed tests.
//   - MARS_PICTURES=DIR stores screenshots of the status page.
package e2e
