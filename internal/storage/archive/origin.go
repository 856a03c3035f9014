package archive

import (
	"context"
	"time"
)

// HasData reports whether a recovery point of the archive can have anything but zeroes. It reads headers until one
// names data, so the writer key suffices.
func (a *Archive) HasData(ctx context.Context) bool {
	for _, c := range a.Chains {
		if c.Missing() != nil {
			return true
		}
		for _, e := range c.entries {
			if !e.Kind.hasData() {
				continue
			}
			o, err := e.open(ctx)
			if err != nil || len(o.Blobs) > 1 || hasGroups(o.Parts) {
				return true
			}
		}
	}
	return len(a.OtherKeys) > 0
}

// ResourceID returns the ID of the last resource that has written the archive; 0 if that is not known.
func (a *Archive) ResourceID(ctx context.Context) int64 {
	notes := a.allFacts(ctx)
	if len(notes) == 0 {
		return 0
	}
	return notes[0].facts.Resource
}

// Origin returns the directory of the recovery point, and the time of the last recovery point there. That includes
// those that the listing has left out.
func (p *Place) Origin() (dir string, last time.Time) {
	return p.Chain.archive.Dir, p.Chain.archive.last
}
