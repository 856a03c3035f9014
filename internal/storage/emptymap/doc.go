// Package emptymap stores which blocks of a disk are known to read as zeroes. A block device does not report holes, so
// without the map marsd would have to read all trimmed space. docs/internals/EMPTY-FORMAT.md describes the file.
//
// # Guarantees
//
//   - After a power cut, the file has each completed Update, and all or nothing of a running one.
//   - A file that is damaged or cannot be written is removed, and then no block counts as empty.
//   - A write costs a few bytes of a journal. Memory holds that journal and a directory, but not the bitmap.
//
// # Non-guarantees
//
//   - The map does not know the disk. Its user decides by the label whether a file still applies.
package emptymap
