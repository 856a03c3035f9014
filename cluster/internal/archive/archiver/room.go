package archiver

import (
	"context"
	"fmt"

	"mars/cluster/internal/archive"
	"mars/cluster/internal/archive/store"
)

// maxObjects is the number of objects at which a writer stops. A target with more than store.MaxObjects can be neither
// restored nor pruned. The difference is for notes, notices and other writers.
const maxObjects = store.MaxObjects - 1<<16

// checkRoom returns an error unless the target can take so many further objects.
func (w *writer) checkRoom(objects int) error {
	if w.objects+objects <= maxObjects {
		return nil
	}
	w.failed = true // as with a full store, the target is pruned and listed again
	return fmt.Errorf("the target has %d objects of the resource and needs up to %d more, but the limit is %d: "+
		"delete marks and run marsadm archive prune, or use another target", w.objects, objects, maxObjects)
}

// checkImageRoom is checkRoom for the pending image, before its first part. It reads no data, so zeroes count unless
// they are known as holes.
func (w *writer) checkImageRoom(ctx context.Context, src content, ranges rangeWalk) error {
	parts := func(bytes int64) int { return int(bytes/archive.FullBytes) + 1 }
	if w.objects+parts(w.Pending.Layout.Size()) <= maxObjects {
		return nil
	}
	var data int64
	err := ranges(func(addr, end int64) error {
		for addr < end && ctx.Err() == nil {
			n, zero, err := src.Extent(addr, end)
			if err != nil {
				return err
			}
			if addr += n; !zero {
				data += n
			}
		}
		return context.Cause(ctx)
	})
	if err != nil {
		return err
	}
	return w.checkRoom(parts(data))
}
