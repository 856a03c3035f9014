// Package setting has one row for each setting of marsadm: its command, its parser, its links, the value in force, and
// what happens to it when a replica or a resource is copied. Commands that handle all settings, such as move and clone,
// read this table, so that none of them can miss a new setting.
//
// # Guarantees
//
// Each set-* command has a row, and no row has an empty cell. A key does not change. Nothing here writes a link.
//
// # Non-guarantees
//
// A parser sees only the words of a command, neither its options nor the tree. The command checks whether the cluster
// allows the value.
package setting
