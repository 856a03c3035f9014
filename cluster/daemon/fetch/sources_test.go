package fetch

import (
	"testing"
	"time"

	"mars/logfile"
)

func TestSuppliersAreRemembered(t *testing.T) {
	s := newSources(time.Second, time.Second, func() {})
	sent := s.recordSupply
	blamed := func(l logfile.Name, at int64) map[string]bool {
		clear(s.peers)
		s.blame(l, at)
		_, list := s.state(func(string, time.Time) bool { return false })
		return list
	}
	l := log(1, "a")
	sent(l, "a", 0, 100)
	sent(l, "a", 100, 200)
	sent(l, "c", 200, 200) // sent nothing
	sent(l, "c", 200, 300)
	sent(l, "d", 250, 400) // after the copy was truncated
	for at, want := range map[int64]string{0: "a", 199: "a", 200: "c", 249: "c", 250: "d", 1000: "d"} {
		if got := blamed(l, at); len(got) != 1 || !got[want] {
			t.Errorf("damage at %d: blamed %v, want %s", at, got, want)
		}
	}
	if got := blamed(log(2, "a"), 0); len(got) != 0 {
		t.Errorf("%v is blamed for a log that no peer has sent", got)
	}
	for i := range 1000 {
		sent(log(i+1, "a"), "a", 0, 1)
		sent(l, []string{"a", "c"}[i%2], int64(1000+i), int64(2000+i))
	}
	if len(s.sent) > maxSupplied+1 || len(s.sent[l]) > maxSupplies {
		t.Errorf("%d logs, %d suppliers of one log are remembered: want a limit", len(s.sent), len(s.sent[l]))
	}
}
