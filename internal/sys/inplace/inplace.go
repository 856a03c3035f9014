// Package inplace lets the front end of a block device read straight from the disk that has the data.
//
// The layers between them only tell where a range lies, or refuse. The front end asks before and after the read, and
// uses the data only if both answers are equal. After any refusal or failure it reads through all layers instead. So
// errors are reported, and bad sectors are repaired, in one place.
package inplace

// Locator is a device that can tell where its data lies.
type Locator interface {
	// Locate returns the place of a range, if one file has all of its present content, and clients may read that now.
	// It does not block.
	Locate(off, length int64) (Place, bool)
}

// Locate asks a device of any type where a range lies. A device that is no Locator refuses.
func Locate(device any, off, length int64) (Place, bool) {
	if l, ok := device.(Locator); ok {
		return l.Locate(off, length)
	}
	return Place{}, false
}

// Place is the start of a range in a file. Places can be compared.
type Place struct {
	File    File
	Off     int64
	Counter Counter

	Checker Checker // has to accept the data before a client gets it; nil: none has to
	Address int64   // of the range, for the Checker
}

// Checker knows the checksums of a device.
type Checker interface {
	// Matches reports whether p, which was read at an address, is known not to contradict them. It does not block.
	Matches(p []byte, address int64) bool
}

// Counter keeps the statistics of a device.
type Counter interface {
	// CountRead notes that a client gets length bytes. It does not block.
	CountRead(length int64)
}

// File is a disk. Its methods may be called concurrently, also after it was closed.
type File interface {
	// Splice is SpliceSource.Read within the deadline of the disk. It returns nil if it fails.
	Splice(off int64, length int) *Pipe
	// Cold reports whether a range should be read by Start, and notes that it is read. It does not block.
	Cold(off int64, length int) bool
	// Start begins reads that are Cold, and passes each to Finish within the deadline of the disk. It does not block.
	Start(reads []Read)
}

// MaxCold is the length of the largest range that can be Cold, in bytes.
const MaxCold = 64 << 10
