// Package sweep holds the crash-point sweep of the Engine: tests only, no code. It is a
// package of its own because its workloads run in synctest bubbles, and because it
// drives logfile, symlinktree and device together on one crashfs, as marsd does.
//
// # How it works
//
// Each thread of a workload stops before each operation that changes the file system, and a seeded driver chooses which one
// goes on. At each such instant crashfs derives 14 states of the disk: each of its policies, with unsynced writes torn and
// reordered, and the death of the process alone. Each state is recovered, as a secondary and as a primary, some with a power cut
// during recovery. Points count once for the same bytes, names, link texts, stamps, answers and mode. "make test-all" visits
// at least 7,000, and "make soak" 20,000.
//
// Each workload also runs with snapshots. In each state, before and after recovery, they must have the log up to their
// positions.
//
// Five workloads keep the recent log in memory, two of them in less than they need. One fetches pieces that are written
// in the three steps of a direct append.
//
// In each state the map of empty ranges has to survive, and must not name a block that has data.
//
// Three workloads have three volumes on separate disks, one of them with two segments. All checks cover their common
// address space. In one of them the volumes are added and grow while the engine runs.
//
// TestSweepOfEmergency has an oracle and mutants of its own, because no log has the writes of emergency mode: in each
// state the change tracker must cover all changes of the disk.
//
// A finding prints the command that visits just that point:
//
//	MARS_SEED=... MARS_POINT=WORKLOAD/MODE/METADATA:CUT/POLICY/VARIANT go test -run TestSweep ./device/sweep
//
// TestMutants breaks one rule at a time, and the sweep has to find each.
//
// # Guarantees
//
//   - A workload is a deterministic interleaving of the client, the FLUSHes of another
//     connection, the writeback, rotation, publication and the deletion of logs, at the
//     grain of persisted operations. It is a function of seed, workload, mode and metadata
//     model, so that a point has a name that finds it again.
//   - Every state that is counted was recovered as marsd does it, and judged by what the
//     clients were told (oracle) and by the log (logoracle).
//
// # Non-guarantees
//
//   - Locks are not interleaved, operations are: races are what -race is for.
//   - crashfs has no descriptors, so no write uses O_DIRECT or AIO. TestEnginePowerCuts in e2e/power sweeps those on
//     real file systems.
package sweep
