package macro

import (
	"testing"
	"time"
)

// primary is a healthy primary a, and replica a healthy replica of it.
var (
	primary = OCFFacts{Member: true, Running: true, Designated: true, Device: true, Waiting: time.Hour, Primary: OCFPrimary{Host: "a", Local: true}}
	replica = OCFFacts{Member: true, Running: true, Waiting: time.Hour, Primary: OCFPrimary{Host: "a"}}
)

func (f OCFFacts) with(changes ...func(*OCFFacts)) OCFFacts {
	for _, change := range changes {
		change(&f)
	}
	return f
}

func opened(f *OCFFacts)         { f.Opened = true }
func inUse(f *OCFFacts)          { f.InUse = true }
func blockDevice(f *OCFFacts)    { f.BlockDevice = true }
func notRunning(f *OCFFacts)     { f.Running = false }
func reloading(f *OCFFacts)      { f.Device, f.Waiting = false, time.Second }
func noVolume(f *OCFFacts)       { f.Absent = "db.wal" }
func noDevice(f *OCFFacts)       { f.Device = false }
func isAlone(f *OCFFacts)        { f.Alone = true }
func broken(f *OCFFacts)         { f.Unusable = "broken" }
func replicated(f *OCFFacts)     { f.Replicated = true }
func fetching(f *OCFFacts)       { f.Fetching = true }
func released(f *OCFFacts)       { f.Designated, f.Primary.Released = false, true }
func primaryStopped(f *OCFFacts) { f.Primary.Stopped = true }
func replaced(f *OCFFacts)       { f.Designated, f.Primary = false, OCFPrimary{Host: "b"} }

func behind(d time.Duration) func(*OCFFacts) { return func(f *OCFFacts) { f.Lacks, f.Loss = 4096, d } }

func primarySilent(d time.Duration) func(*OCFFacts) {
	return func(f *OCFFacts) { f.Primary.Silence = d }
}

func TestCode(t *testing.T) {
	for _, tc := range []struct {
		name  string
		facts OCFFacts
		role  OCFRole
		codes [3]int // if stopped, started, promoted
	}{
		{"no member", OCFFacts{}, roleNone, [3]int{7, 7, 7}},
		{"replica", replica, roleSecondary, [3]int{7, 0, 0}},
		{"unusable replica", replica.with(broken), roleSecondary, [3]int{7, 0, 0}},
		{"replica without marsd", replica.with(notRunning), roleSecondary, [3]int{7, 1, 1}},
		{"primary", primary, rolePrimary, [3]int{8, 8, 8}},
		{"primary after a live handover", primary.with(opened), rolePrimary, [3]int{8, 0, 8}},
		{"primary that serves from its log", primary.with(broken), rolePrimary, [3]int{8, 8, 8}},
		{"primary in use after another was designated", primary.with(inUse, replaced), rolePrimary, [3]int{8, 8, 8}},
		{"primary in a reload or start", primary.with(reloading), roleDesignated, [3]int{7, 0, 8}},
		{"primary whose device stays away", primary.with(noDevice), roleDesignated, [3]int{7, 0, 9}},
		{"primary that has just got a volume", primary.with(noVolume, func(f *OCFFacts) { f.Waiting = time.Second }), roleDesignated, [3]int{7, 0, 8}},
		{"primary whose volume stays away", primary.with(noVolume), roleDesignated, [3]int{7, 0, 9}},
		{"primary without a volume after another was designated", primary.with(noVolume, inUse, replaced), rolePrimary, [3]int{8, 8, 8}},
		{"primary that cannot open its disk", primary.with(reloading, broken), roleDesignated, [3]int{9, 9, 9}},
		{"primary without its logs", primary.with(func(f *OCFFacts) { f.LogsDown = true }), rolePrimary, [3]int{9, 9, 9}},
		{"primary whose marsd hangs", primary.with(func(f *OCFFacts) { f.Silence = time.Hour }), rolePrimary, [3]int{9, 9, 9}},
		{"designated without marsd", primary.with(notRunning, noDevice), roleAbandoned, [3]int{9, 9, 9}},
		{"killed with clients on its socket", primary.with(notRunning, inUse), roleAbandoned, [3]int{9, 9, 9}},
		{"killed with a block device in use", primary.with(notRunning, inUse, blockDevice), rolePrimary, [3]int{9, 9, 9}},
		{"killed, then demoted", primary.with(notRunning, inUse, released), roleSecondary, [3]int{7, 1, 1}},
	} {
		for i, order := range []OCFOrder{Stopped, Started, Promoted} {
			if s := DecideOCF(tc.facts, order, ""); s.Code != tc.codes[i] || s.Role != tc.role || s.Reason == "" {
				t.Errorf("%s, %s: %+v, want code %d, role %s and a reason", tc.name, order, s, tc.codes[i], tc.role)
			}
		}
	}
}

func TestScore(t *testing.T) {
	for _, tc := range []struct {
		name    string
		facts   OCFFacts
		order   OCFOrder
		maxLoss string
		score   int
	}{
		{"no member", OCFFacts{}, Started, "", 0},
		{"primary", primary, Promoted, "", 1000},
		{"primary that is added to Pacemaker", primary, Stopped, "", 1000},
		{"primary in a reload", primary.with(reloading, isAlone), Promoted, "", 1000},
		{"primary that returns without contact", primary.with(isAlone), Stopped, "", 1},
		{"the same after its start", primary.with(isAlone), Started, "", 1},
		{"primary in use without contact", primary.with(isAlone, inUse), Stopped, "", 1000},
		{"primary with a bad sector", primary.with(broken), Promoted, "", 1000},
		{"primary without its disk", primary.with(broken, func(f *OCFFacts) { f.DiskDown = true }), Promoted, "", 1},
		{"primary that was replaced", primary.with(inUse, replaced), Stopped, "", 0},
		{"primary without marsd", primary.with(notRunning), Promoted, "", 0},
		{"demoted primary", primary.with(noDevice, released), Started, "0", 100},

		{"up to date", replica, Started, "", 100},
		{"1 s behind", replica.with(behind(time.Second)), Started, "", 100},
		{"5 s behind", replica.with(behind(5 * time.Second)), Started, "", 80},
		{"30 s behind", replica.with(behind(30 * time.Second)), Started, "", 60},
		{"5 min behind", replica.with(behind(5 * time.Minute)), Started, "", 40},
		{"30 min behind", replica.with(behind(30 * time.Minute)), Started, "", 20},
		{"a day behind", replica.with(behind(24 * time.Hour)), Started, "", 10},
		{"behind by an unknown time", replica.with(behind(-1)), Started, "", 10},
		{"cut off for 30 min", replica.with(primarySilent(30 * time.Minute)), Started, "", 20},
		{"primary stopped 30 min ago", replica.with(primarySilent(30*time.Minute), primaryStopped), Started, "", 100},
		{"no contact since the start", replica.with(isAlone), Started, "", 1},
		{"impaired", replica.with(func(f *OCFFacts) { f.Impaired = "paused" }), Started, "", 1},
		{"unusable", replica.with(broken), Started, "", 0},
		{"without marsd", replica.with(notRunning), Started, "", 0},

		{"within max_loss", replica.with(behind(5 * time.Second)), Started, "10", 80},
		{"above max_loss", replica.with(behind(11 * time.Second)), Started, "10s", 0},
		{"unknown time with max_loss", replica.with(behind(-1)), Started, "10", 0},
		{"above max_loss, but another replica has all", replica.with(behind(11*time.Second), replicated), Started, "10", 60},
		{"max_loss 0, nothing lacks", replica, Started, "0", 100},
		{"max_loss 0, one write lacks", replica.with(behind(0)), Started, "0", 0},
		{"slow fencing is no loss", replica.with(primarySilent(5 * time.Minute)), Started, "10", 40},
		{"malformed max_loss", replica, Started, "-1", 0},

		{"planned move waits, so max_loss does not count", replica.with(behind(-1), released), Started, "0", 10},
		{"planned shutdown with writes left behind", replica.with(behind(0), released, primaryStopped), Started, "60", 0},
		{"the same without a report of the stop", replica.with(behind(0), released, primarySilent(time.Minute)), Started, "", 0},
		{"marsd of the primary restarts with writes left behind", replica.with(behind(0), primaryStopped), Started, "", 0},
		{"the same within max_loss", replica.with(behind(0), primaryStopped), Started, "60", 100},
		{"planned shutdown, another replica has all", replica.with(behind(0), released, primaryStopped, replicated), Started, "", 100},
		{"planned shutdown, nothing lacks", replica.with(released, primaryStopped), Started, "", 100},
	} {
		if s := DecideOCF(tc.facts, tc.order, tc.maxLoss); s.Score != tc.score || s.Reason == "" {
			t.Errorf("%s: %+v, want score %d and a reason", tc.name, s, tc.score)
		}
	}
}

func TestMove(t *testing.T) {
	demoted := primary.with(noDevice, released)
	for _, tc := range []struct {
		name           string
		facts          OCFFacts
		maxLoss, fence string
		sending        bool
	}{
		{"silent primary", replica.with(primarySilent(time.Minute)), "10", "a", false},
		{"stopped primary", replica.with(primaryStopped), "10", "", false},
		{"planned move", replica.with(released, fetching), "0", "a", false},
		{"planned shutdown", replica.with(released, primaryStopped), "0", "", false},
		{"demoted, a replica fetches", demoted.with(fetching), "0", "a", true},
		{"demoted, a replica has all", demoted.with(fetching, replicated), "0", "a", false},
		{"demoted, no replica fetches", demoted, "0", "a", false},
		{"demoted without marsd", demoted.with(fetching, notRunning), "0", "a", false},
	} {
		if s := DecideOCF(tc.facts, Started, "10"); s.MaxLoss != tc.maxLoss || s.Fence != tc.fence || s.Sending != tc.sending {
			t.Errorf("%s: %+v, want max_loss %q, fence %q, sending %v", tc.name, s, tc.maxLoss, tc.fence, tc.sending)
		}
	}
}

func TestLive(t *testing.T) {
	for _, tc := range []struct {
		name  string
		facts OCFFacts
		live  bool
	}{
		{"no opening", primary, false},
		{"an opening", primary.with(opened), true},
		{"mounted beside a reader", primary.with(opened, func(f *OCFFacts) { f.OwnUsers = true }), false},
		{"stepping down", primary.with(opened, replaced), false},
		{"no primary", replica.with(opened, released), false},
		{"silent primary", replica.with(opened, primarySilent(time.Minute)), false},
	} {
		if s := DecideOCF(tc.facts, Started, ""); s.Live != tc.live {
			t.Errorf("%s: %+v, want live %v", tc.name, s, tc.live)
		}
	}
}

func TestResume(t *testing.T) {
	split := func(f *OCFFacts) { f.SplitBrain = true }
	for _, tc := range []struct {
		name   string
		facts  OCFFacts
		resume bool
	}{
		{"demoted in a split brain", primary.with(noDevice, released, split), true},
		{"demoted", primary.with(noDevice, released), false},
		{"replica in a split brain", replica.with(released, split), false},
		{"replaced in a split brain", primary.with(noDevice, replaced, split), false},
	} {
		if s := DecideOCF(tc.facts, Started, ""); s.Resume != tc.resume {
			t.Errorf("%s: %+v, want resume %v", tc.name, s, tc.resume)
		}
	}
}
