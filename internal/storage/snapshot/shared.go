package snapshot

import (
	"context"

	"mars/internal/storage/extent"
)

// SharesDisk reports whether a snapshot is known to have the content of the disk in all of a range.
func SharesDisk(ctx context.Context, snap *Snapshot, r extent.Range) bool {
	defer lockScratch(snap)()
	shared := false
	err := snap.viewed(ctx, func() error {
		if err := snap.check(r.Off, r.Len); err != nil {
			return err
		}
		if r.End() > snap.delta.Size {
			return nil
		}
		sources := snap.sources()
		for at := r.Off; at < r.End(); {
			end, has, err := sources.stretchEnd(at, r.End())
			if err != nil || has != absent {
				return err
			}
			at = end
		}
		shared = true
		return nil
	})
	return shared && err == nil
}
