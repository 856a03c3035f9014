//go:build e2e

package role

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// deviceContent reads the whole device of r0 on n.
func deviceContent(w *scenario.World, n *rig.Node) []byte {
	w.T.Helper()
	c := n.Client()
	defer c.Close()
	img := make([]byte, w.Size)
	if _, err := c.ReadAt(img, 0); err != nil {
		w.T.Fatalf("read the device on %s: %v", n.Name, err)
	}
	return img
}

// fork begins a separate history for n, which has just become primary by force. The device on n must be an older state
// of w. w itself continues elsewhere.
func fork(w *scenario.World, n *rig.Node, branch uint32) (*scenario.World, *oracle.Verdict) {
	w.T.Helper()
	asOf := w.Journal.Tick()
	v := w.Judge("device of "+n.Name+" right after the forced handover", deviceContent(w, n), oracle.Options{AsOf: asOf})
	j, err := w.Journal.Fork(branch, v, nil)
	if err != nil {
		w.T.Fatal(err)
	}
	side := &scenario.World{T: w.T, Cluster: w.Cluster, Size: w.Size, Base: w.Base, Disks: w.Disks, Journal: j, Gate: &scenario.Pacer{Rate: w.Gate.Rate}}
	side.Load = oracle.NewLoad(j, scenario.Profile, j.Config().Run+uint64(branch))
	return side, v
}

// writers has the node that wrote each branch.
type writers map[uint32]*rig.Node

// ownLogs checks the stamps in the records of all logs in a directory: every log must contain only writes of the node
// in its name. It returns the number of stamps of each branch.
func (authors writers) ownLogs(run uint64, dir string) (seen map[uint32]int, err error) {
	seen = map[uint32]int{}
	files, err := filepath.Glob(filepath.Join(dir, "log-*"))
	if err != nil {
		return nil, err
	}
	for _, path := range files {
		name, err := logfile.ParseName(filepath.Base(path))
		if err != nil {
			return nil, err
		}
		p, err := os.ReadFile(path)
		if errors.Is(err, os.ErrNotExist) {
			continue // removed meanwhile
		}
		if err != nil {
			return nil, err // a tombstone is a dangling link, which os.ReadFile reports as not existing
		}
		length, err := logfile.Length(bytes.NewReader(p), int64(len(p)))
		if err != nil {
			return nil, err
		}
		err = logoracle.Parse(bytes.NewReader(p), name.String(), length, logoracle.Options{Sealed: true}, func(r *logoracle.Record) error {
			for off := 0; r.Code == logoracle.CodeWrite && off+oracle.SectorSize <= len(r.Data); off += oracle.SectorSize {
				st, err := oracle.ParseStamp(r.Data[off : off+oracle.SectorSize])
				if err != nil || st.Run != run || st.Write == 0 {
					return fmt.Errorf("%s at %d has data that is no write of this test: %v", name, r.Offset, err)
				}
				if n := authors[st.Branch]; n == nil || n.Name != name.Host {
					return fmt.Errorf("%s at %d has write %d of branch %d, which was not made on %s", name, r.Offset, st.Write, st.Branch, name.Host)
				}
				seen[st.Branch]++
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return seen, nil
}

// splitOn returns the split brain that n reports, or nil.
func splitOn(n *rig.Node) *splitView {
	n.T.Helper()
	var v struct {
		Resources []struct {
			Name  string     `json:"name"`
			Split *splitView `json:"split_brain"`
		} `json:"resources"`
	}
	text := n.Adm("view", "r0", "--json")
	if err := json.Unmarshal([]byte(text), &v); err != nil || len(v.Resources) != 1 {
		n.T.Fatalf("view --json on %s: %v\n%s", n.Name, err, text)
	}
	return v.Resources[0].Split
}

type splitView struct {
	Hosts [2]string `json:"hosts"`
	After string    `json:"after_position"`
	Lost  [2]int64  `json:"diverging_bytes"`
}

// sees waits until n reports a split brain between a and b, with the size of both branches.
func sees(n *rig.Node, a, b *rig.Node) splitView {
	n.T.Helper()
	var s *splitView
	n.WaitFor("reports the split brain and the size of both branches", func() bool {
		s = splitOn(n)
		return s != nil && s.Hosts == [2]string{a.Name, b.Name} && s.Lost[0] > 0 && s.Lost[1] > 0
	})
	return *s
}

// noSplit waits until no node reports a split brain, and checks again after cron has removed old data.
func noSplit(w *scenario.World) {
	w.T.Helper()
	for _, n := range w.Cluster.Nodes {
		n.WaitView("is-split-brain", "0")
	}
	for _, n := range w.Cluster.Nodes {
		n.Adm("cron")
	}
	w.NoSplitBrain()
}

// TestForcedFailover: the primary is isolated, and the other node becomes primary by force. Both write, rotate and
// delete logs. When they are connected again, both report the split brain and its size. The chosen side keeps all its
// data. The other side is synced and can then become primary by a normal handover.
func TestForcedFailover(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, winner := range []string{"new", "old"} {
		t.Run(winner, func(t *testing.T) { t.Parallel(); forcedFailover(t, winner == "old") })
	}
}

func forcedFailover(t *testing.T, oldWins bool) {
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 8*rig.MiB)
	w.Gate.Rate = 1e6
	writes := 150
	if testutil.SoakTime(t) > 0 {
		writes = 2000
	}
	w.Start(a)
	w.More(a, 100)
	if said := rig.MustFail(b, 10e9, "primary", "r0", "--force"); !strings.Contains(said, "fetch") {
		t.Errorf("primary --force must fail because fetch is running, but: %s", said)
	}
	if got := a.View("is-primary", "r0"); got != "1" {
		t.Errorf("is-primary of %s is %q after the failed command, want 1", a.Name, got)
	}
	w.More(a, 20)
	c.Isolate(b)
	w.More(a, 30)
	b.Adm("pause-fetch", "r0")
	b.Adm("primary", "r0", "--force")
	side, v := fork(w, b, 2)
	if v.Lag == 0 {
		t.Error("the new primary has all writes, so there is no split brain to test")
	}
	forkLog := w.Position(b)
	t.Logf("%s took over with %s, %d writes behind", b.Name, v.Summary(), v.Lag)

	side.Start(b)
	before := map[*rig.Node]int64{a: rig.OwnLogBytes(a), b: rig.OwnLogBytes(b)}
	for range 2 {
		w.More(a, writes/2)
		side.More(b, writes/2)
		for _, n := range c.Nodes {
			n.Adm("log-rotate", "r0")
			n.Adm("cron", "--window=4")
		}
	}
	for n, was := range before {
		if now := rig.OwnLogBytes(n); now <= was {
			t.Errorf("the logs of %s had %d bytes at the fork and %d now, want an increase", n.Name, was, now)
		}
	}
	for _, n := range c.Nodes {
		if v := n.View("is-split-brain", "r0"); v != "0" {
			t.Errorf("%s reports a split brain (%s) although the nodes are disconnected", n.Name, v)
		}
	}
	c.Heal()
	for _, n := range c.Nodes {
		s := sees(n, a, b)
		t.Logf("%s: after %s, %d bytes of %s and %d bytes of %s", n.Name, s.After, s.Lost[0], a.Name, s.Lost[1], b.Name)
	}
	a.WaitView("role", "RemainsPrimary")
	b.WaitView("role", "ForcedPrimary")
	w.More(a, 10) // a primary whose device is in use continues
	side.More(b, 10)
	if said := rig.MustFail(b, 10e9, "resize", "r0", "16M"); !strings.Contains(said, "split brain") {
		t.Errorf("resize must fail because of the split brain, but: %s", said)
	}
	notMixed(w, forkLog.Log)

	win, lose, kept, lost := b, a, side, w
	if oldWins {
		win, lose, kept, lost = a, b, w, side
		a.Adm("pause-fetch", "r0")
		a.Adm("primary", "r0", "--force")
		b.WaitView("role", "RemainsPrimary")
	}
	lost.Finish()
	lose.WaitView("is-primary", "0")
	lose.Adm("detach", "r0")
	lose.WaitView("is-attach", "0")
	authors := writers{1: a, 2: b}
	authors.check(w, lose, lost.Journal.Config().Branch)
	loser := rig.ReadFile(t, w.Disks[lose])[:w.Size]
	lost.Judge("disk of the loser", loser, oracle.Options{Durable: oracle.Always})
	// Negative controls: the disk of the loser is no state of the winner's history, and ownLogs rejects logs if the
	// nodes are exchanged.
	if v, err := kept.Journal.CheckImage(bytes.NewReader(loser), oracle.Options{}); err != nil || v.OK() {
		t.Errorf("the oracle accepts the disk of the loser as a state of the winner's history (%v)", err)
	}
	if _, err := (writers{1: b, 2: a}).ownLogs(w.RunID(), w.Dir(lose)); err == nil {
		t.Error("ownLogs accepts logs that another node has written")
	}

	kept.More(win, 20)
	lose.Adm("invalidate", "r0", "--yes")
	win.Adm("resume-fetch", "r0")
	lose.WaitView("is-consistent", "1")
	kept.More(win, 20)
	noSplit(kept)
	kept.Finish()
	rig.Settle(win, lose)
	win.Adm("wait-umount", "r0")
	lose.Primary()
	kept.ReadBack("device on the former loser", lose)
	authors.check(w, win, kept.Journal.Config().Branch)
	kept.Start(lose)
	kept.More(lose, 50)
	kept.Finish()
	kept.Equal(lose)
}

// check is ownLogs for all logs on n, which must not write meanwhile. At least one log must have writes of the given
// branch.
func (authors writers) check(w *scenario.World, n *rig.Node, branch uint32) {
	w.T.Helper()
	seen, err := authors.ownLogs(w.RunID(), w.Dir(n))
	if err != nil {
		w.T.Fatalf("%s: %v", n.Name, err)
	}
	if seen[branch] == 0 {
		w.T.Errorf("the logs on %s have no writes of branch %d, only of %v", n.Name, branch, seen)
	}
}

// notMixed checks that no node has a copy of another node's log from after the fork.
func notMixed(w *scenario.World, fork string) {
	w.T.Helper()
	at, err := logfile.ParseName(fork)
	if err != nil {
		w.T.Fatal(err)
	}
	for _, n := range w.Cluster.Nodes {
		for _, f := range rig.LogFiles(n, "") {
			name, err := logfile.ParseName(filepath.Base(f))
			if st, lerr := os.Lstat(f); err == nil && lerr == nil && name.Seq > at.Seq && name.Host != n.Name && st.Mode().IsRegular() && st.Size() > 0 {
				w.T.Errorf("%s has %d bytes of %s, which was written after the fork in %s", n.Name, st.Size(), name, fork)
			}
		}
	}
}
