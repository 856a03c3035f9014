package archiver

import (
	"slices"
	"testing"
	"time"

	"mars/internal/storage/archive"
)

// An incomplete image goes with its groups. Complete images stay, and so do the incomplete ones of other writers.
func TestDeleteIncomplete(t *testing.T) {
	withSmallParts(t, 40, false, func(x *smallParts) {
		interrupt := func() {
			limit := len(x.bucket.objects) + 3*archive.ChainParts
			x.bucket.refused = func(string) bool { return len(x.bucket.objects) >= limit }
			x.Day = image{}
			if x.backUp("") == nil {
				x.t.Fatal("the image is complete")
			}
			x.bucket.refused = nil
			x.setPending(image{})
		}
		own := x.Chain
		x.Chain = archive.NewChainName("b", x.key)
		interrupt()
		x.Chain = own
		x.must(x.backUp(""))
		needed := x.bucket.names("")
		interrupt()

		deleteIncomplete := func() { x.must(x.listing().Chain(own).DeleteIncomplete(x.t.Context())) }
		for _, o := range x.bucket.objects {
			o.locked = time.Now().Add(time.Hour)
		}
		deleteIncomplete() // a lock is no error
		time.Sleep(time.Hour)
		deleteIncomplete()
		if left := x.bucket.names(""); !slices.Equal(left, needed) {
			t.Errorf("the target has\n%q, want\n%q", left, needed)
		}
		x.wantDisk()
	})
}
