package archiveops

import (
	"context"
	"strings"
	"time"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/storage/archive"
	"mars/internal/format/timeline"
)

// Stored is what a target has of one resource of one cluster.
type Stored struct {
	Resource       string
	Dir            string    // for Source.Resource
	Settings       []byte    // the newest desired.Document; nil: none is stored
	Oldest, Newest time.Time // of the moments; zero: none is complete
	Deleted, Off   bool      // the resource was deleted, or its archive was switched off
	Err            error     // why the directory or its Settings cannot be read
}

// Contents lists a target.
func Contents(ctx context.Context, s *control.Session, src Source) (list []Stored, err error) {
	err = src.walk(ctx, s, false, func(a *archive.Archive, _ string, _ archive.Access) error {
		settings, end, err := a.Settings(ctx)
		c := Stored{Resource: a.Resource(), Dir: a.Dir, Settings: settings, Deleted: end == archive.Deleted, Off: end == archive.SwitchedOff, Err: err}
		for i, span := range a.Spans() {
			c.Newest = timeline.Later(c.Newest, span.To.Time)
			if i == 0 {
				c.Oldest = span.From.Time
			}
		}
		list = append(list, c)
		return nil
	}, func(dir string, err error) error {
		name, _, _ := strings.Cut(dir, ".")
		list = append(list, Stored{Resource: name, Dir: dir, Err: err})
		return nil
	})
	return list, err
}
