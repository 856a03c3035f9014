// Package cli is the command line of marsadm. It keeps everything that concerns people and scripts out of the
// operations: it parses arguments, runs hooks, and prints help, views and messages. The packages in command/ops carry
// out the operations. A command calls them through package mars/cluster/admin if that offers the operation, and
// otherwise directly. This package itself writes only the links of settings and of systemd units.
//
// # Guarantees
//
// Beside those of package admin:
//
//   - Unknown and surplus words are refused before the tree is read.
//   - A command gets only the global options and those that its verb declares. Others cause a warning, or a refusal.
//   - Exit codes: 0 done, 1 refused or failed, 2 usage, 3 timed out. A timeout is never reported as success.
//   - --dry-run writes nothing, neither links nor directories, and waits for no change.
//
// # Non-guarantees
//
//   - The state of another host is as old as its last heartbeat. Commands for which that matters ask the other hosts
//     first.
package cli
