//go:build e2e

package role

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/testutil"
)

const (
	// maxLoss is shorter than the lease, which would otherwise keep the limit by itself.
	maxLoss = 3 * time.Second
	// A sequence with writerPause needs up to three times slowLine.
	writerPause        = 10 * time.Millisecond
	slowLine, fastLine = "1mbit", "1gbit"
)

// TestAutoBoundsLoss: in mode async over 150 ms, a takeover loses no more than --max-loss, and the old primary saves that.
func TestAutoBoundsLoss(t *testing.T) {
	c := newReplicated(t, 3, rig.WithNetwork())
	c.Delay(c.Nodes[0], faultnet.Distant/2)
	p, rnd := enableAuto(c, "async", "--max-loss="+maxLoss.String()), rig.Seeded(t)
	for i := range testutil.ByTier(0, 2, 12) {
		o, rate := []outage{cutOff, killed, frozen}[i/2%3], []string{fastLine, slowLine}[(i+i/6)%2]
		for attempt := 1; !p.losesWithinLimit(o, rate, time.Duration(rnd.Int64N(int64(maxLoss/2)))); attempt++ {
			if attempt == maxAttempts {
				t.Fatalf("the standby was dropped before each %s at %s", o.name, rate)
			}
		}
	}

	// A member that lags further does not take over. Negative control: by force it loses more than the limit.
	writer := startSequence(p.primary, "r0", writerPause)
	c.Rate(p.standby, "200kbit")
	p.primary.WaitFor("drops the standby", func() bool { return len(recordOf(p.primary, "r0").Standbys) == 0 })
	c.Isolate(p.primary)
	c.Rate(p.standby, "")
	writer.continues(failoverTime)
	if p.awaitFailover() {
		t.Fatal("a dropped standby has taken over")
	}
	p.primary.Kill()
	p.standby.Failover("", "r0", "--force")
	if _, lost := writer.compare(p.standby); spanOf(lost) <= maxLoss {
		t.Errorf("a forced failover has lost only the writes of %v", spanOf(lost))
	}
}

// losesWithinLimit lets the primary fail after it has written for a span to a line of that rate. It reports whether the
// standby has taken over.
func (p *autoPair) losesWithinLimit(o outage, rate string, span time.Duration) (moved bool) {
	t, old := p.T, p.primary
	writer := startSequence(old, "r0", writerPause)
	writer.continues(time.Second) // for the slow start of TCP
	p.Rate(p.standby, rate)
	writer.continues(span)
	o.begin(old)
	moved = p.awaitFailover()
	p.Rate(p.standby, "")
	o.end(old)
	p.awaitStandby()
	writer.stop()
	p.primary.Adm("wait-resource", "r0", "is-device")
	kept, lost := writer.compare(p.primary)
	t.Logf("%s of %s at %s: %s is primary, and lacks %d writes of %v", o.name, old.Name, rate, p.primary.Name, len(lost), spanOf(lost))
	if spanOf(lost) > maxLoss {
		t.Errorf("that exceeds the limit of %v", maxLoss)
	}
	var saved []byte
	rejoin := decodeLink[schema.RejoinState](old, schema.Rejoin.Of("r0", old.Name).Path)
	for _, name := range rejoin.Files {
		saved = append(saved, rig.ReadFile(t, filepath.Join(old.Root(), "resource-r0", name))...)
	}
	for i := kept; i < writer.flushed; i++ {
		if !bytes.Contains(saved, writer.block(i)) {
			t.Fatalf("%s has not saved the flushed write %d; the first lost one is %d: %+v", old.Name, i, kept, rejoin)
		}
	}
	rig.WantSaid(p.primary, rig.VerifyEqual, "", "verify", "r0")
	p.switchOn()
	return moved
}
