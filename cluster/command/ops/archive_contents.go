package ops

import (
	"context"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/model/desired"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
)

// StoredResource is what a backup target holds for one resource of one cluster.
type StoredResource struct {
	Resource       string
	Dir            string    // for Source.Resource
	Settings       []byte    // the newest desired.Document; nil: none is stored
	Oldest, Newest time.Time // of the recovery points; zero: none is complete
	Deleted, Off   bool      // the resource was deleted, or its archive was switched off
	Err            error     // why the directory or its Settings cannot be read

	ID     int64                 // of the last resource that has written it; 0: it is not known
	Origin *schema.ContentOrigin // of that resource; nil: it is not known
	Empty  bool                  // all its recovery points have only zeroes

	OtherKey   bool      // Err says that the key does not fit
	LastListed time.Time // with OtherKey: the time of the last recovery point, by the names of the objects
}

// archiveContents lists a backup target.
func archiveContents(ctx context.Context, s *control.Session, src RestoreSource) (list []StoredResource, err error) {
	err = src.walk(ctx, s, false, func(a *archive.Archive, _ string, _ archive.Access) error {
		settings, end, err := a.Settings(ctx)
		c := StoredResource{Resource: a.Resource(), Dir: a.Dir, Settings: settings, Deleted: end == archive.Deleted, Off: end == archive.SwitchedOff, Err: err}
		c.ID = a.ResourceID(ctx)
		c.Empty = !a.HasData(ctx)
		if document, err := desired.ParseDocument(settings); err == nil {
			c.Origin = document.Origin
		}
		for i, span := range a.Spans() {
			c.Newest = timeline.Later(c.Newest, span.To.Time)
			if i == 0 {
				c.Oldest = span.From.Time
			}
		}
		list = append(list, c)
		return nil
	}, func(c StoredResource) error {
		c.Resource, _, _ = strings.Cut(c.Dir, ".")
		list = append(list, c)
		return nil
	})
	return list, err
}

// lookTimeout limits each step of withData, because a target that hangs must not hold up a creation.
const lookTimeout = 15 * time.Second

// withData returns those of the given resources for which a named backup target of this node has data, from any
// cluster. A directory that cannot be read counts. It needs no restore key.
func withData(ctx context.Context, s *control.Session, target string, resources []string) (found []string, err error) {
	if !slices.Contains(targetsOf(s).Names(), target) {
		return nil, errNoTarget(s, target)
	}
	named, err := targetsOf(s).Read(target)
	if err != nil {
		return nil, err
	}
	st, key, err := named.Open(named.Address, s.Env.FS, s.Env.Now)
	if err != nil {
		return nil, err
	}
	defer st.Close()
	listing, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	if !store.IsS3(named.Address) {
		if err := st.Check(listing); err != nil { // a missing mount looks empty
			return nil, err
		}
	}
	dirs, err := st.Dirs(listing)
	if err != nil {
		return nil, err
	}
	reading, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	withData := lists.Filter(resources, func(resource string) bool {
		return slices.ContainsFunc(archive.DirsOf(dirs, resource), func(dir string) bool {
			a, err := archive.Open(reading, st, dir, key, time.Time{})
			return err != nil || a.HasData(reading)
		})
	})
	return withData, nil
}
