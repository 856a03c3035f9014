// Package trend records how replication went during the last days: lag and rates of each replica, and events, so that
// an administrator can tell since when a problem has lasted. marsd writes it to one small file below its root. marsadm
// and the status page read it, even if marsd does not run.
//
// # Guarantees
//
//   - The file never grows beyond its limit. Each sample covers one time interval, called a step. Older samples are
//     merged into longer steps, then deleted.
//   - If marsd is killed during a write, only that step is lost. A damaged file is read up to the damage.
//
// # Non-guarantees
//
//   - A power failure can cost the last steps. Nothing depends on them.
package trend
