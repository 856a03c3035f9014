package sim

import (
	"fmt"
	"os"
	"testing"
	"time"

	"mars/cluster/daemon/resync"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// setLine gives all connections a round trip.
func (w *world) setLine(roundTrip time.Duration) {
	w.mu.Lock()
	w.roundTrip = roundTrip
	w.mu.Unlock()
	w.applyFaults()
}

// expectCompared waits for the end of a sync, which may have compared at most that many blocks.
func (m *model) expectCompared(n *node, blocks int64) {
	if !m.await(time.Minute, func() bool { return status.Unsynced(n.snapshot(), res, n.name) == nil }) {
		m.w.violation("liveness", "the sync of %s does not end", n.name)
	} else if v := schema.VerifyStatus.Of(res, n.name).Get(n.snapshot()); (v.Same+v.Different)*resync.VerifyUnit > blocks*blockSize {
		m.w.violation("P25", "the sync of %s has compared %+v, want at most %d blocks", n.name, v, blocks)
	}
}

// loseLog removes a logfile from a node while its marsd is stopped.
func (m *model) loseLog(n *node, log string) {
	m.breakMachine("stop", n)
	if err := n.files().Remove(root + "/" + res.Dir() + "/" + log); err != nil {
		m.w.violation("must", "%v", err)
	}
	m.boot(n)
}

// rejoin lets the primary lose writes by a failover, and return when the new one has written several logs. One of both
// can fail during the rejoin.
func (d drawer) rejoin() string {
	old, next := d.primary().name, d.secondary()
	text := fmt.Sprintf("%[2]s: pause-fetch r\n%[3]s\nstop %[1]s\n%[2]s: primary r --force\n%[2]s: up r\n%[4]s\n%[2]s: log-rotate r\n%[5]s\n"+
		"mend\n%[1]s: invalidate r", old, next, d.write(), d.write(), d.write())
	return text + d.pick("", "\ncrash "+next, "\npower-cut "+next, "\npower-cut "+old, "\nstop "+next+"\nfail-over "+d.member())
}

// rejoinMutants has the scenario that detects each mistake of an old primary that returns, and the rule.
var rejoinMutants = map[string]struct{ scenario, rule string }{
	"rejoin-keeps-lost-writes": {"rejoin-by-log", "P4"},
	"rejoin-skips-logs":        {"rejoin-by-log", "P4"},
	"rejoin-logs-unchecked":    {"rejoin-without-log", "liveness"},
	"old-primary-takes-mode":   {"sync-mode-of-successor", "sync-mode"},
	"rejoin-logs-not-kept":     {"rejoin-after-cleanup", "P25"},
}

// noticeInFile plays a scenario file, which has to violate a rule.
func noticeInFile(t *testing.T, name, rule string) {
	text, err := os.ReadFile("testdata/scenarios/" + name + ".txt")
	if err != nil {
		t.Fatal(err)
	}
	s, err := parseScenario(string(text))
	if err != nil {
		t.Fatal(err)
	}
	if r := s.play(t, options{}); !r.has(rule) {
		t.Errorf("findings %.600v, want %s", r.found, rule)
	}
}
