// Package archive implements the format in which archives and backups are stored outside of the cluster. It needs
// neither marsd nor a tree, so a restore works after the loss of all nodes. docs/internals/design/archive.md describes the feature, and
// docs/internals/ARCHIVE-FORMAT.md the objects.
//
// # Guarantees
//
//   - A Place is exactly one prefix of one history, for all volumes (P24).
//   - Each byte is checked before it is used. An object that is missing, damaged, foreign or too large gives an
//     *ObjectError, within bounded memory.
//   - Prune keeps all objects that a kept recovery point needs, and always the newest recovery point.
//
// # Non-guarantees
//
//   - A store that hides its newest objects cannot be told from an archive that ends earlier.
//   - Without a key, checksums detect damage, but no deliberate change.
package archive
