package drill

import (
	"errors"
	"path/filepath"
	"strings"

	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// SnapshotPrefix begins the name of the snapshot of a scheduled drill.
const SnapshotPrefix = "drill-"

// OwnsSnapshot reports whether a snapshot belongs to a scheduled drill. No command has to spare it, or wait for it.
func OwnsSnapshot(name string, isTemporary bool) bool {
	return isTemporary && strings.HasPrefix(name, SnapshotPrefix)
}

// ErrNothingToTest is the failure of a drill that would not read the data.
var ErrNothingToTest = errors.New("there is nothing to test, because the resource has none of the keys filesystem and mount, " +
	"and the key rehearse names no check")

// Trial is what the machine of a member tests in a drill.
type Trial struct {
	Service service.Local
	Check   string            // name of the drill program; "": none
	Devices map[string]string // the block devices of the snapshot, by volume; "" for a volume that lacks one
	Output  string            // the file for the output of the programs
}

// IsEmpty reports whether the trial would not read the data. Units and a virtual IP alone prove nothing about a replica.
func (t Trial) IsEmpty() bool { return len(t.Service.Volumes) == 0 && t.Check == "" }

// OutputFile returns the file below a root that has the output of the last drill on a member.
func OutputFile(root string, r symlinktree.Resource, host string) string {
	return filepath.Join(root, schema.DrillOutput.Of(r, host).Path)
}
