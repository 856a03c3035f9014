package disk

import (
	"errors"
	"fmt"
	"math"
)

// noLog is above the number of each log. As changeTableHeader.BitmapLogs it says that the bitmap gets all further writes, but
// has no log completely.
const noLog = math.MaxInt32

// errBitmapEnded: the bitmap was not in use for the whole time of an extension, so it can lack writes of that time.
var errBitmapEnded = errors.New("the dirty bitmap was dropped")

// Coverage returns the number of the first log from which on the regions have all writes, and the same for the bitmap.
// A number is 0 if that kind of tracking is not in use. Coverage does not block.
func (w *ChangeTracker) Coverage() (regions, bitmap int) {
	if w == nil {
		return 0, 0
	}
	head := w.durable.Load()
	if head == nil {
		return 0, 0
	}
	return head.From, head.BitmapLogs
}

// ExtendBitmap makes the bitmap cover the logs from number first on, durably. The bitmap gets all writes that follow the
// start of scan. scan marks the earlier ones in m; it may leave out the logs from number covered on. Writeback goes on
// meanwhile.
func (w *ChangeTracker) ExtendBitmap(first int, scan func(m *DirtyBitmap, covered int) error) error {
	var (
		earlier *DirtyBitmap
		covered int
		begun   int
	)
	err := w.update(func(t *changeTable) []int {
		w.beginBitmap(noLog)
		earlier = NewDirtyBitmap(t.Size, w.bitmapGranule())
		covered = t.BitmapLogs
		begun = w.bitmapsBegun
		return []int{0}
	})
	switch {
	case err != nil:
		return err
	case covered == 0:
		return fmt.Errorf("%w: the change tracking file cannot be written", ErrChangesUnknown)
	case covered <= first:
		return nil
	}
	if err := scan(earlier, covered); err != nil {
		return err
	}
	return w.addEarlier(earlier, first, begun)
}

// addEarlier stores the writes of the logs from number first on that the bitmap lacks. begun is bitmapsBegun from before
// these logs were read.
func (w *ChangeTracker) addEarlier(earlier *DirtyBitmap, first, begun int) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.invalidReason != nil || w.table.BitmapLogs == 0 || w.bitmapsBegun != begun {
		return errBitmapEnded
	}
	w.sectors = w.sectors.Join(earlier.sectors)
	all, err := w.bitmap.load()
	if err == nil {
		all.addAll(earlier)
		err = w.bitmap.store(all)
	}
	if err != nil {
		return errors.Join(err, w.dropBitmapAfter(err))
	}
	w.table.BitmapLogs = min(w.table.BitmapLogs, first) // after the bits: a power cut must not keep the header without them
	if err := w.write(0, []int{0}); err != nil {
		return err
	}
	return w.invalidReason
}
