// Package schema describes every link of the tree in one table: path pattern, type of the value, writer, whether peers
// exchange it, merge rules and meaning. The accessors, the check of values, the merge policy, marsadm tree and the
// tables of docs/internals/TREE-SCHEMA.md follow from the rows. The rows are in the files table_*.go.
//
// A row and the names for its pattern give a Link:
//
//	link := IsPrimary.Of(r, host)
//	link.Get(tree)          // the value; the zero value if the link is missing
//	link.Lookup(tree)       // the value, and whether the link is Present
//	link.Read(tree)         // the State (Missing, Broken, Empty or Present), value, text and stamp
//	tree.Set(link.To(true)) // To returns path and text
//
// Find goes the other way, from a path to its row and its names. Row.Match does that for one row.
//
// To add a link, add a row and run make man.
package schema
