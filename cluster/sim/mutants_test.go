package sim

import (
	"context"
	"flag"
	"io/fs"
	"math"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
	"mars/transport"
)

// mutant is a cluster with one mistake, which the checks have to detect with some seed.
type mutant struct {
	name  string
	rules []string // one of them must detect it
	file  func(f *mutantFile) *mutantFile
	sync  func(dir string) bool // false: this directory is not synced
	// handover replaces marsadm primary.
	handover  func(w *world, n *node)
	spoil     func(w *world)    // changes the nodes before both sides of a split brain are checked
	misadvise func(s step) step // changes each command that marsadm why recommends
	first     uint64            // the first seed; it detects the mistake, which keeps the search short
	full      bool              // only seeds in which a node runs out of space for logs
}

// maxMutantSeeds is the number of seeds in which a mutant must be detected.
const maxMutantSeeds = 150

func (m *mutant) options() options {
	return options{handover: m.handover, spoil: m.spoil, misadvise: m.misadvise, wrap: func(n *node, f *crashfs.FS) vfs.FS {
		if m.file == nil && m.sync == nil {
			return f
		}
		return &mutantFS{f, m, n}
	}}
}

type mutantFS struct {
	*crashfs.FS
	m *mutant
	n *node
}

func (f *mutantFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	h, err := f.FS.OpenFile(name, flag, perm)
	if err != nil || f.m.file == nil {
		return h, err
	}
	return f.m.file(&mutantFile{File: h, name: name, n: f.n}), nil
}

func (f *mutantFS) SyncDir(dir string) error {
	if f.m.sync != nil && !f.m.sync(dir) {
		return nil
	}
	return f.FS.SyncDir(dir)
}

type mutantFile struct {
	vfs.File
	name      string
	n         *node
	noSync    bool
	emergency bool // not synced in emergency mode
	late      bool // a write happens after the next one
	small     bool // writes after the first end of the device are dropped
	slow      bool // some syncs are slow
	frozen    bool // all writes are dropped
	keeps     bool // writes are dropped after the replica was discarded
	synced    atomic.Int32

	mu  sync.Mutex
	due func()
}

func (f *mutantFile) isLog() bool { return strings.HasPrefix(path.Base(f.name), "log-") }

func (f *mutantFile) Datasync() error {
	if f.noSync || (f.emergency && f.n.inEmergency()) {
		return nil
	}
	if f.slow && f.synced.Add(1)%16 == 0 {
		time.Sleep(2 * maxLatency)
	}
	return f.File.Datasync()
}

func (f *mutantFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	if (f.small && off >= size) || f.frozen || (f.keeps && f.n.hasGivenUp()) {
		return len(slices.Concat(bufs...)), nil
	}
	if !f.late {
		return f.File.WritevAt(bufs, off)
	}
	p := slices.Concat(bufs...)
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.due
	f.due = func() { _, _ = f.File.WriteAt(p, off) }
	if before != nil {
		before()
	}
	return len(p), nil
}

func (f *mutantFile) WriteAt(p []byte, off int64) (int, error) {
	if f.late || f.small || f.frozen || f.keeps {
		return f.WritevAt([][]byte{p}, off)
	}
	return f.File.WriteAt(p, off)
}

func wrapperMutants() []*mutant {
	return []*mutant{
		{name: "a replica publishes its position before its disk is flushed", rules: []string{"P4", "P3"}, file: func(f *mutantFile) *mutantFile {
			f.noSync = f.name == diskPath
			return f
		}},
		{name: "the log is not synced before FLUSH is answered", rules: []string{"P3", "P4", "P5", "P7", "P8", "P9"}, file: func(f *mutantFile) *mutantFile {
			f.noSync = f.isLog()
			return f
		}},
		{name: "replay out of order", rules: []string{"P4", "P3"}, file: func(f *mutantFile) *mutantFile {
			f.late = f.name == diskPath
			return f
		}},
		{name: "FLUSH does not reach the disk in emergency mode", first: 25, rules: []string{"P2"}, full: true, file: func(f *mutantFile) *mutantFile {
			f.emergency = f.name == diskPath
			return f
		}},
		{name: "links are not synced", first: 74, rules: []string{"P3", "P4", "P5", "P7", "P8", "P9", "link-lost", "liveness", "start"}, sync: func(dir string) bool {
			return dir != root+"/"+res.Dir()
		}},
		{name: "a handover does not wait for the old primary", first: 15, rules: []string{"one-primary", "P3"}, handover: func(w *world, n *node) {
			inc := n.life()
			if inc == nil || inc.isDead() {
				return
			}
			t := inc.node.Tree()
			for _, m := range w.nodes {
				if m != n {
					_ = t.Set(schema.StatusDir.Of(res, m.name).Path+"/is-primary", "0")
					_ = t.Set(schema.StatusDir.Of(res, m.name).Path+"/open-count", "0")
					_ = t.Set(schema.StatusDir.Of(res, m.name).Path+"/known-order", symlinktree.Stamp(math.MaxInt64).String())
				}
			}
			_ = t.Set(schema.Primary.Of(res).Path, n.name)
			time.Sleep(100 * time.Millisecond)
		}},
		{name: "a device that has grown loses writes after its first end", first: 3, rules: []string{"P3", "P4", "liveness"}, file: func(f *mutantFile) *mutantFile {
			f.small = f.name == diskPath
			return f
		}},
		{name: "a slow log delays the application", rules: []string{"P10"}, file: func(f *mutantFile) *mutantFile {
			f.slow = f.isLog()
			return f
		}},
		{name: "a member acknowledges data that it has not received", first: 33, rules: []string{"sync-mode"}, handover: sendFalseAck},
		{name: "a primary shows that members have data that they lack", first: 12, rules: []string{"sync-mode"}, handover: showFalseState},
		{name: "a side of a split brain does not know the other", first: 7, rules: []string{"P9"}, spoil: func(w *world) {
			for _, p := range w.splitPairs() {
				if s := p.old.snapshot(); s != nil {
					v, _ := s.Get(schema.Replay.Of(res, p.now.name).Path)
					_ = p.old.life().node.Tree().Set(schema.Replay.Of(res, p.old.name).Path, v)
				}
			}
		}},
		{name: "a branch seems shorter than it is", first: 7, rules: []string{"P9"}, spoil: func(w *world) {
			for _, p := range w.splitPairs() {
				shorten(p.old)
				shorten(p.now)
			}
		}},
		{name: "a log of a branch in use is gone", first: 7, rules: []string{"P3"}, spoil: func(w *world) {
			for _, p := range w.splitPairs() {
				for l := range logs(p.old.files()) {
					if l.Host == p.old.name {
						_ = p.old.files().Remove(root + "/" + res.Dir() + "/" + l.String())
					}
				}
			}
			w.check("with logs removed")
		}},
		{name: "a replica reports writes that it has not done", first: storySeed(idlePair, 0), rules: []string{"green"}, file: func(f *mutantFile) *mutantFile {
			f.frozen = f.name == diskPath && f.n.i > 0
			return f
		}},
		{name: "a replica keeps a discarded branch", first: storySeed(discardedLog, 0), rules: []string{"green", "false-healing"},
			file: func(f *mutantFile) *mutantFile {
				f.keeps = f.name == diskPath
				return f
			}},
		{name: "advice discards the only side that has written", first: storySeed(idlePair, 0), rules: []string{"outcome"}, misadvise: func(s step) step {
			if s.verb() == "primary" {
				s.args = []string{"invalidate"}
			}
			return s
		}},
		{name: "a handover has no effect", first: storySeed(idlePair, 0), rules: []string{"handover"}, handover: func(*world, *node) {}},
	}
}

// shorten makes the last log of n seem shorter than it is.
func shorten(n *node) {
	s := n.snapshot()
	if s == nil {
		return
	}
	rep, _ := s.Get(schema.Replay.Of(res, n.name).Path)
	at, err := value.ParseReplay(rep)
	if err != nil {
		return
	}
	path := schema.Version.Of(res, at.Seq, n.name).Path
	link, _ := s.Get(path)
	if v, err := value.ParseVersion(link); err == nil && v.Pos > oracle.SectorSize {
		v.Pos -= oracle.SectorSize
		_ = n.life().node.Tree().Set(path, v.String())
		_ = n.life().node.Tree().Set(schema.Replay.Of(res, n.name).Path, symlinktree.Replay{Seq: at.Seq, Origin: at.Origin, Min: v.Pos}.String())
	}
}

// sendFalseAck acknowledges for a while, to all other nodes, data that n has not received.
func sendFalseAck(w *world, n *node) {
	cfg := transport.DefaultConfig()
	w.deceive(n, func(x *session, inc *incarnation) {
		cfg.Dial = inc.host.Dial
		p := transport.NewPeer(identities[n.name], x.n.name, x.n.ip+":7778", cfg)
		defer p.Close()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		st := x.eng.Status()
		if err := p.Received(ctx, string(res), st.Current.String(), st.LogEnd); err != nil {
			w.note("%s cannot send a false acknowledgement to %s: %v", n.name, x.n.name, err)
		}
	})
}

// showFalseState makes the primary show for a while that n has everything, although it receives nothing.
func showFalseState(w *world, n *node) {
	w.deceive(n, func(x *session, _ *incarnation) {
		t := x.inc.node.Tree()
		_ = t.Set(schema.StatusDir.Of(res, x.n.name).Path+"/sync-mode", symlinktree.SyncMode{Members: len(w.nodes) - 1}.String())
		_ = t.Set(schema.StatusDir.Of(res, x.n.name).Path+"/sync-degraded", symlinktree.Stamp(0).String())
		w.checkShown(x.n, t.Snapshot(), "at once") // at once, because marsd soon corrects the links
	})
}

// deceive pauses fetching on n, and calls f for a while for each primary.
func (w *world) deceive(n *node, f func(x *session, inc *incarnation)) {
	inc := n.life()
	if inc == nil || inc.isDead() {
		return
	}
	n.marsadm(commandTime, "pause-fetch", string(res))
	for range 100 {
		w.mu.Lock()
		sessions := slices.Clone(w.sessions)
		w.mu.Unlock()
		for _, x := range sessions {
			if x.serves() && x.n != n {
				f(x, inc)
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
	n.marsadm(commandTime, "resume-fetch", string(res))
}

// TestMutants: the checks detect each mistake. The log tells the seed and the rule.
func TestMutants(t *testing.T) {
	cases := newCases(t,
		"the log is not synced before FLUSH is answered",
		"replay out of order",
		"a replica publishes its position before its disk is flushed",
		"a handover does not wait for the old primary",
		"a side of a split brain does not know the other",
	)
	for _, m := range wrapperMutants() {
		cases.run(m.name, func(t *testing.T) {
			notice(t, m)
		})
	}
}

func notice(t *testing.T, m *mutant) {
	t.Helper()
	seed := max(m.first, 1)
	for played := 0; played < maxMutantSeeds; seed++ {
		s := newSchedule(seed)
		if m.full && !slices.ContainsFunc(s.events, func(e event) bool { return e.kind == full }) {
			continue
		}
		played++
		r := run(t, s, m.options())
		if len(r.found) == 0 {
			continue
		}
		f := r.found[0]
		if !slices.Contains(m.rules, f.rule) { // a consequence was detected first
			t.Logf("%s: seed %d detected it by rule %s, want one of %v: %.300v", m.name, seed, f.rule, m.rules, f)
			continue
		}
		t.Logf("%s: detected by seed %d: %.300v", m.name, seed, f)
		return
	}
	t.Errorf("%s: not detected by the rules %v in %d seeds", m.name, m.rules, maxMutantSeeds)
}

// productMutant is the name of the mistake that package exact has built into the product; see package overlay.
var productMutant = flag.String("sim.mutant", "", "the active mistake in the product, which TestProductMutant has to notice")

// TestProductMutant: the checks detect the mistake in this build.
func TestProductMutant(t *testing.T) {
	if *productMutant == "" {
		testutil.RunBy(t, "cluster/sim/exact:TestProductMutants")
	}
	if noticePreResyncSnapshotMutant(t) {
		return
	}
	if m, ok := alarmMutants[*productMutant]; ok {
		noticeInAlarmStory(t, m.story, m.rule)
		return
	}
	if *productMutant == "sent-blocks-stay" {
		noticeKeptBlocks(t)
		return
	}
	if strings.HasSuffix(*productMutant, "-by-stamps") {
		noticeClockMutant(t)
		return
	}
	tables := []map[string]struct{ scenario, rule string }{
		rejoinMutants, handoverMutants, autoMutants, absenceMutants, identityMutants, serviceMutants, policyMutants, sectorMutants,
		crowdMutants, lossMutants,
	}
	for _, table := range tables {
		if m, ok := table[*productMutant]; ok {
			noticeInFile(t, m.scenario, m.rule)
			return
		}
	}
	// With only the check of the engine left, the first finding is its refusal. Without that, too, it is wrong data.
	if rule, ok := map[string]string{"names-identify-logs": "P17", "engine-admits-all": "P4"}[*productMutant]; ok {
		*ignoreFlag = "P5,P7,P9,link-lost" // the two logs of one name are noticed before either is replayed
		s := newSchedule(storySeed(reusedName, 0))
		if r := run(t, s, options{}); len(r.found) == 0 || r.found[0].rule != rule {
			t.Errorf("%s: findings %.600v, want %s first", *productMutant, r.found, rule)
		}
		return
	}
	if *productMutant == "new-part-not-zeroed" {
		if r := playGrowth(t, 1, missesResize, options{}); len(r.found) == 0 || !slices.Contains([]string{"P2", "P3", "P4"}, r.found[0].rule) {
			t.Errorf("%s: findings %.600v, want wrong data first", *productMutant, r.found)
		}
		return
	}
	first := map[string]uint64{
		"sync-source-by-name":    storySeed(toAndFro, 20),
		"peers-tell-membership":  6,
		"peers-tell-position":    35,
		"lost-log-ignored":       storySeed(restoredPrimary, 0),
		"successor-lacks-writes": storySeed(rebuiltPrimary, 0),
		"old-disk-first":         storySeed(restoredBehind, 0),
		"clone-stays":            storySeed(clonedPrimary, 0),
		"any-disk":               storySeed(exchangedDisk, 0),
		"old-membership-counts":  storySeed(returnedTree, 0),
		"wall-clock-stamps":      storySeed(slowClock, 0),
	}
	rules := []string{"liveness", "link-lost", "one-primary", "P3", "P4", "P15", "advice", "false-healing"}
	notice(t, &mutant{name: *productMutant, first: first[*productMutant], rules: rules})
}
