package archiver

import (
	"strings"
	"testing"
	"time"
)

// The archiver waits for the first recovery window for a minute before it reports an error. marsadm drain enables the
// retention and the archive on a member at the same time, and would fail on an earlier error.
func TestFirstWindowMayBeLate(t *testing.T) {
	withSmallParts(t, 1, false, func(x *smallParts) {
		f := &follower{writer: x.writer, started: time.Now()}
		wantProblem := func(why, want string) {
			t.Helper()
			if err := f.awaitWindow(x.t.Context(), why); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		x.must(f.awaitWindow(x.t.Context(), windowHoleFirst))
		wantProblem("no space", "is interrupted: no space")
		time.Sleep(firstWindowTimeout + time.Second)
		wantProblem(windowHoleFirst, "has no recovery window yet")
	})
}
