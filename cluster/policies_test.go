package cluster

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"mars/cluster/model/job"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

func (n *testNode) giveTarget(name, dir string) {
	targets := archive.Targets{FS: vfs.OS, Dir: filepath.Dir(n.cfg.SecretFile), Node: n.name}
	if _, err := targets.Store(n.t.Context(), name, archive.Named{Address: dir}, time.Now); err != nil {
		n.t.Fatal(err)
	}
}

// newDesired returns a pair whose secondary satisfies a policy of two days in the backup target t.
func newDesired(t *testing.T, prepare func(*testNode)) archived {
	x := archived{target: t.TempDir()}
	x.verified = newVerified(t, func(n *testNode) { n.giveTarget("t", x.target); prepare(n) }, "a", "b")
	x.writer = x.nodes[1]
	x.policy("t", 48)
	x.awaitHours(48)
	return x
}

func (x archived) policy(target string, hours int64) {
	x.nodes[0].put(schema.WantedRetention.Of("r0").To(schema.RetentionPolicy{Keep: time.Duration(hours) * time.Hour}))
	x.nodes[0].put(schema.WantedArchive.Of("r0").To(schema.ArchiveWish{Target: target, Keep: hours * 3600}))
}

func (x archived) hasHours(hours int64) bool {
	s := x.state()
	return s.Keep == hours*3600 && s.Target == x.target && s.From != 0 && x.writer.pitr().Timeline().Policy.Keep == time.Duration(hours)*time.Hour
}

func (x archived) awaitHours(hours int64) {
	x.t.Helper()
	x.writer.await("meets the wish", func() bool { return x.hasHours(hours) })
}

func TestPolicyOnlyLengthens(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newDesired(t, func(n *testNode) { n.giveTarget("u", t.TempDir()) })
		a, b := x.nodes[0], x.nodes[1]
		x.policy("t", 72)
		x.awaitHours(72)
		for i, change := range []func(){
			func() { b.stop(); b.start() },
			func() { x.policy("t", 1) },
			func() { x.policy("u", 72) },
			func() { x.policy(t.TempDir(), 72) },
			func() { a.remove(schema.WantedArchive.Of("r0").Path, schema.WantedRetention.Of("r0").Path) },
			func() {
				x.policy("t", 1)
				a.put(schema.Archived.Of("r0", "a").To(x.state()))
				a.remove(schema.Archived.Of("r0", "b").Path, schema.Retained.Of("r0", "b").Path, schema.Wishes.Of("r0", "b").Path, schema.Target.Of("b", "t").Path)
			},
		} {
			change()
			time.Sleep(20 * b.cfg.Scan)
			at := x.store(byte(i + 1))
			if bases, _ := filepath.Glob(x.target + "/*/b.*/*.day..*"); !x.hasHours(72) || !x.has(at, byte(i+1)) || len(bases) != 1 {
				t.Fatalf("after change %d: %+v, with the full images %q", i, x.state(), bases)
			}
		}
		x.order(job.ArchiveOrder{Action: job.ArchiveOff}, "done")
		s, key, _ := archive.Access{}.Open(x.target, vfs.OS, time.Now)
		listed, err := archive.Open(t.Context(), s, archive.ResourceDir("r0", a.get("uuid")), key, time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		if document, _, err := listed.Settings(t.Context()); err != nil || !bytes.Contains(document, []byte(`"1h"`)) {
			t.Errorf("the stored settings lack the last wish: %s, %v", document, err)
		}
	})
}

// A successor with a short retention keeps the recovery points of a dead member until they expire by the retention of
// that member.
func TestPolicyOutlastsMember(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		x := newDesired(t, func(n *testNode) {
			n.cfg.Scan, n.cfg.Heartbeat, n.cfg.TreePoll, n.cfg.RetryMax = time.Second, 2*time.Second, time.Second, 5*time.Second
		})
		a, b := x.nodes[0], x.nodes[1]
		first := x.store(1)
		x.store(2)
		b.stop()
		x.writer, x.nodes = a, x.nodes[:1]
		x.policy("t", 1)
		time.Sleep(29 * time.Minute)
		if x.state().Keep != 0 {
			t.Fatal("a has begun during a short outage of b")
		}
		time.Sleep(time.Minute)
		x.awaitHours(1)
		b.start()
		at := x.store(3)
		b.awaitRecoveryWindow(at)
		b.awaitRecoveryWindow(first)
		b.stop()
		for i, hours := range []time.Duration{3, 25, 25, 25, 25} {
			x.pass(hours * time.Hour)
			at = x.store(byte(i + 4))
			if i == 1 && !x.has(first, 1) {
				t.Fatal("the successor has shortened the archive of b")
			}
		}
		if old, _ := filepath.Glob(x.target + "/*/b.*/*"); len(old) > 0 || !x.has(at, 8) {
			t.Errorf("the newest moment is missing, or these objects do not expire: %q", old)
		}
	})
}
