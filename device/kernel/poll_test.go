package kernel

import "testing"

// A search for users is due when requests begin or end, but not under steady load or on an idle device.
func TestActivity(t *testing.T) {
	mounted := Users{Mounts: []Mount{{Point: "/srv"}}}
	a := activity{counters: "0"}
	for _, step := range []struct {
		name, counters string
		known          Users
		want           bool
	}{
		{"idle", "0", Users{}, false},
		{"first requests", "1", Users{}, true},
		{"requests of an unknown user", "2", Users{}, true},
		{"steady load", "3", mounted, false},
		{"end of the requests", "3", mounted, true},
		{"mounted and idle", "3", mounted, false},
		{"closed with unwritten data", "3", Users{Writing: true}, true},
		{"requests of an umount", "4", mounted, true},
	} {
		if got := a.needsSearch(step.counters, step.known); got != step.want {
			t.Errorf("%s: search %v, want %v", step.name, got, step.want)
		}
	}
}

// TestSearchAfterOpenerEnds: the next user can keep the device as busy as the one that has ended.
func TestSearchAfterOpenerEnds(t *testing.T) {
	const noProcess = 1 << 30
	for pid, want := range map[int]bool{1: false, noProcess: true} {
		a := activity{counters: "1", busy: true}
		if got := a.needsSearch("2", Users{Openers: []Opener{{PID: pid}}}); got != want {
			t.Errorf("process %d: %v, want %v", pid, got, want)
		}
	}
}
