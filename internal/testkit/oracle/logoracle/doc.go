// Package logoracle reads transaction logs for the judges of the tests.
// It was written from a description of the format, without a look at package logfile, and
// must stay so: a mistake that both make the same way would be invisible.
//
//	img := NewImage(base, size)
//	res, err := Reduce(img, logs, Position{Log: "log-000000003-hosta", Offset: 81920})
//	diffs, err := Compare(img, disk, size, 10)
//
// # Guarantees
//
//   - Every record up to the position is checked in full (both magics, lengths,
//     sequence, digest, our record CRC where the marker says that there is one)
//     before anything of it is applied; the first that is not sound is an *Error
//     that names log, offset and reason. Nothing at or after it is applied.
//   - The position must be a record border, otherwise Reduce fails.
//   - Bytes after the position are never looked at.
//
// # Non-guarantees
//
//   - LZO payloads cannot be decompressed and are errors.
//   - Memory holds what the log touched, in pages of 64 KiB.
package logoracle
