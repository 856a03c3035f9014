// Package elapsed tells how long ago a link or a log record was written, in real time.
//
// Stamps cannot tell that. A Lamport clock follows a clock that is ahead, and then stops until real time has reached
// it. The wall-clock time of a record is as wrong as the clock of its writer was. So marsd notes, with the monotonic
// clock of its machine, when its Lamport clock (Links) and the end of each log (Log) have passed which value. It stores
// that in files, for marsadm and for its next start.
//
// # Guarantees
//
//   - Setting a clock on any node changes no age by more than 2 seconds or 1/64 of that age.
//   - The least age of a record is never more than its real age, also after a restart of marsd or of the machine.
//   - Memory and files grow with the logarithm of the oldest age.
//
// # Non-guarantees
//
//   - Of what was written while this node had no contact with the writer, only the beginning and the end of that time are known.
//   - If a file is missing or damaged, the stamps date what was written before.
//   - Only the wall clock tells how long a machine was switched off.
package elapsed
