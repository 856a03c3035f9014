// Package e2e runs the real marsd and marsadm with real clients. It mocks nothing, and most of its clients come from other
// projects. Its files have the build tag e2e, which the make targets set:
//
//	go test -tags e2e ./e2e/cli
//
// # Features
//
// Each feature has a directory with only tests. What they share is below internal; begin with package rig.
//
//	admission    keys, tokens, backup nodes and the secret
//	advice       the commands that status and why advise
//	archive      backups, archives and restores, in directories and on an S3 server
//	cli          marsadm, its views, scripts, links that are set by hand, and the Go library
//	csi          the CSI driver, with a client in the place of Kubernetes
//	kubernetes   the image and the manifests on Kubernetes
//	membership   nodes that join, leave, or are cloned, rebuilt or restored
//	events       the event log: commands, failovers and conditions, and their copies on other nodes
//	notify       notifications by mail, webhooks and programs
//	pitr         snapshots, point-in-time recovery, rollbacks, and a year of retention
//	pools        disks that marsd makes, moves and deletes
//	power        power cuts and killed daemons
//	released     trees, logs and nodes of the released versions
//	remote       the device on any node, and live handovers
//	replication  the life of a resource, also on long, slow, cut and faulty lines
//	role         handovers, failovers by hand and automatic ones, and split brains
//	services     packages, systemd, Pacemaker, libvirt, reloads and the examples of the manual
//	status       status, the page and metrics
//	storage      devices and their clients, disks, logs, full syncs and a full /mars
//	verify       comparisons of the copies
//	volumes      several volumes in one resource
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
//   - MARS_E2E_HALF=1 runs half as many tests at a time. The make targets set it if two packages run side by side.
//   - MARS_PICTURES=DIR stores screenshots of the status page.
package e2e
