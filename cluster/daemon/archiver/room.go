package archiver

import (
	"fmt"

	"mars/internal/storage/archive/store"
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
		"delete restore points and run marsadm archive prune, or use another target", w.objects, objects, maxObjects)
}
