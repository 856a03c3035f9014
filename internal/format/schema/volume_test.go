package schema_test

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
)

// A user chooses the name of a volume. No name may turn the path of its link into that of another row.
func TestVolumeNamesHideNoRow(t *testing.T) {
	for _, r := range []*schema.Row{schema.VolumeDisk.Row, schema.VolumeBlockSize.Row, schema.Volume.Row, schema.VolumeKernelDevice.Row, schema.SparseVolume.Row} {
		for _, other := range schema.Rows() {
			path, _ := example(other)
			if other != r && r.Matches(path) {
				t.Errorf("%s fits %s and %s", path, r.Pattern, other.Pattern)
			}
		}
		own, _ := example(r)
		for _, name := range []string{"wal", "error-seen", "if_rate", "size", "a-b"} {
			path := strings.TrimSuffix(own, "key") + name
			if p := schema.Find(path); p.Row != r || p.Key != name {
				t.Errorf("%s: found %+v, want the volume %s in %s", path, p, name, r.Pattern)
			}
		}
	}
}
