// Package editsign notices that another program has written to a disk while it was closed. It records a fingerprint of
// the disk when marsd closes it, and compares that when marsd opens it. The same record tells whether the scrub
// checksums of an earlier version still hold. docs/internals/VERIFY-FORMAT.md describes the file.
//
// # Guarantees
//
//   - The writes of marsd are no sign of an edit, also not after a crash.
//   - Scrub checksums count only if the record has all writes since their scrub.
//   - No file is written while the disk is open.
//
// # Non-guarantees
//
//   - There is no record after a crash or a reload, so there is no sign then.
//   - A sign proves nothing: touch changes the times of an image, too.
package editsign
