// Package sim holds the deterministic simulation of whole clusters: tests only, no code.
// N nodes live in one process and a synctest bubble, on fake time: the real cluster, transport (TLS and
// all), logfile, device and symlinktree code and the real marsadm, on crashfs disks and a faultnet
// network, with clocks that are wrong. See DESIGN.md beside this file. It is below cmd
// because marsadm is.
//
//	go test ./cmd/internal/sim -run TestSim -sim.seeds=2000
//	go test ./cmd/internal/sim -run TestSim/seed -sim.seed=N     // replays one, and keeps the logs of its nodes
//	go run ./cmd/internal/sim/exact -test.run TestSim$ -sim.seeds=2000    // in a way that can be replayed (-sim.seed=N)
//	go test ./cmd/internal/sim -run TestShrink -sim.seed=N       // finds a shorter schedule with the same finding
//
// # Guarantees
//
//   - A seed decides the cluster, everything that is done to it and when: the schedule is a
//     function of the seed, drawn before the run.
//   - At every event, and on the way, while nobody can go on: P1 to P8 and P10, at most one device for each
//     history, no link that goes back or vanishes; at the end liveness: all replicas
//     equal, all trees equal, no split brain, within a bound of fake time.
//   - Every promise that a finding names has a negative control among the mutants.
//
// # Non-guarantees
//
//   - After a forced failover P8 is judged at the end only, by what it is for: everybody gets what it needs. That both
//     sides see a split brain is judged from some seconds after the end of all faults on.
//   - Without package exact, a replay repeats the schedule, but not the order of goroutines; see DESIGN.md.
//   - NBD is not in it: the application talks to the Engine's Backend.
package sim
