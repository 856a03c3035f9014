package device

import (
	"io/fs"

	"mars/logfile"
)

var errNotExist = fs.ErrNotExist

// after reports whether a is behind b in one history, in which each log has another number.
func after(a, b logfile.Position) bool {
	return a.Log.Seq > b.Log.Seq || a.Log.Seq == b.Log.Seq && a.Offset > b.Offset
}
