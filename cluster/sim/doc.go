// Package sim holds the deterministic simulation of whole clusters: tests only, no code. The nodes run in one process
// and one synctest bubble, on fake time: the real cluster, transport with TLS, logfile, device and symlinktree code and
// the real marsadm, on crashfs disks and a faultnet network, with wrong clocks. The package is below cmd because marsadm
// is. See docs/internals/design/simulation.md.
//
//	go test ./cluster/sim -run 'TestSim$' -sim.seeds=2000            // seeds with one round
//	go test ./cluster/sim -run 'TestRounds$' -sim.seeds=500          // seeds with several rounds
//	go test ./cluster/sim -run 'TestVolumes$' -sim.seeds=500         // seeds with several volumes
//	go test ./cluster/sim -run 'TestScenarios$' -sim.seeds=500       // all commands against a model of the bytes
//	go test ./cluster/sim -run TestScenarioFiles -sim.scenario=FILE  // plays a scenario, and shortens it
//	go test ./cluster/sim -run TestSim/seed -sim.seed=N              // replays any seed, and keeps the logs of its nodes
//	go test ./cluster/sim -run TestShrink -sim.seed=N                // finds a shorter schedule with the same finding
//	go run ./cluster/sim/exact -test.run 'TestSim$' -sim.seed=N      // replays a seed with the same order of goroutines
//
// # Guarantees
//
//   - A seed decides the cluster and all events with their times within a round. The schedule is drawn before the run.
//   - Before each event and periodically, while the cluster stands still, the checks cover P1 to P8 and P10, at most one
//     device for each history, links that go back or vanish, and disks that are wrong while no member reports a problem.
//   - Each marsadm failover without --force is checked for P18, among the members that no fault has touched.
//   - Each round ends within a bound of fake time with equal replicas, equal trees and no split brain. The next round
//     begins on that cluster, with all checks in force.
//   - Each rule has a mutant or a test that shows that it can fail.
//
// # Non-guarantees
//
//   - From a forced failover to the end of its round, P8 and false reports of a split brain are not checked. Both sides
//     must report a split brain only some seconds after the end of all faults.
//   - Advice is judged by its outcome only in seeds with several rounds, and only among replicas that one journal
//     describes: not across a crash in emergency mode.
//   - Without package exact, a replay repeats the schedule, but not the order of goroutines.
//   - marsadm judges silence by stamps, because the measurements of marsd are in a real file. With a wrong clock
//     marsadm failover often times out, which is no finding.
//   - NBD is not simulated: the application uses the Backend of the Engine.
package sim
