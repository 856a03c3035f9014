package service

import (
	"mars/cluster/model/buildtag"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// largestBlock is the largest block size of a device, in bytes. A block device omits a partial block at the end of its
// volume.
const largestBlock = 4096

// GrownTo returns the value for schema.ServiceReport.GrownTo. grown has the size in bytes that each file system has
// reached, by volume. A volume that it lacks has nothing to grow, and counts with its present size.
func GrownTo(t schema.Reader, r symlinktree.Resource, volumes []Volume, grown map[string]int64) (sum int64) {
	layout := schema.Layout.Of(r).Get(t)
	for _, v := range volumes {
		if v.Filesystem == "" {
			continue
		}
		size, grows := grown[v.Name]
		if !grows {
			size = layout.SizeOf(v.Name)
		}
		sum += size - size%largestBlock
	}
	return sum
}

// AwaitsGrowth reports whether the primary has yet to report that each file system has the present size of its volume.
// It is false for a release before 0.8, which never reports that.
func AwaitsGrowth(t schema.Reader, r symlinktree.Resource, primary string) bool {
	if !buildtag.AllHave(t, buildtag.Level08, primary) {
		return false
	}
	report, _ := Answer(t, r, primary)
	return report.GrownTo < GrownTo(t, r, Wanted(t, r).Volumes, nil)
}
