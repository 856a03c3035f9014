//go:build e2e

package scenario

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
)

// IsAt checks that an image has exactly the writes of the log of n up to a position LOG,OFFSET.
func (w *World) IsAt(what string, n *rig.Node, img []byte, position string, opt oracle.Options) {
	w.T.Helper()
	log, text, _ := strings.Cut(position, ",")
	offset, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		w.T.Fatalf("%s: position %q", what, position)
	}
	diffs, err := logoracle.Compare(w.Reduce(n, logoracle.Position{Log: log, Offset: offset}), bytes.NewReader(img), w.Size, 5)
	if err != nil {
		w.T.Fatal(err)
	}
	if len(diffs) > 0 {
		w.T.Errorf("%s: the image differs from the log up to %s: %v", what, position, diffs)
	}
	w.Judge(what, img, opt)
}

// MustDiffer is the negative control of equal, which must report one wrong bit on one disk.
func (w *World) MustDiffer(primary, n *rig.Node) {
	w.T.Helper()
	p := rig.ReadFile(w.T, w.Disks[n])
	q := bytes.Clone(p)
	q[len(q)/2] ^= 1
	if err := os.WriteFile(w.Disks[n], q, 0o600); err != nil {
		w.T.Fatal(err)
	}
	probe := &rig.ErrorProbe{TB: w.T}
	old := w.T
	w.T = probe
	w.Equal(primary)
	w.T = old
	if probe.N == 0 {
		w.T.Errorf("equal does not report a wrong bit on the disk of %s", n.Name)
	}
	if err := os.WriteFile(w.Disks[n], p, 0o600); err != nil {
		w.T.Fatal(err)
	}
}

// Judge checks that an image is a prefix of the history of writes.
func (w *World) Judge(what string, img []byte, opt oracle.Options) *oracle.Verdict {
	w.T.Helper()
	if opt.Durable == oracle.OrderOnly {
		opt.RecordSectors = rig.RecordSectors // a replica can stop between two records of one long write
	}
	v, err := w.Journal.CheckImage(bytes.NewReader(img), opt)
	if err != nil {
		w.T.Fatalf("%s: %v", what, err)
	}
	if err := v.Err(); err != nil {
		w.T.Fatalf("%s: %v", what, err)
	}
	return v
}

// ReadBack reads the device on n, which must have every acknowledged write. It records which of the unacknowledged
// writes exist.
func (w *World) ReadBack(what string, n *rig.Node) *oracle.Verdict {
	w.T.Helper()
	c := n.Client()
	defer c.Close()
	img := make([]byte, w.Size)
	if _, err := c.ReadAt(img, 0); err != nil {
		w.T.Fatalf("%s: read %s: %v", what, n.Name, err)
	}
	v := w.Judge(what, img, oracle.Options{Durable: oracle.Always})
	if err := w.Journal.Resolve(v); err != nil {
		w.T.Fatalf("%s: %v", what, err)
	}
	return v
}

// Reduce returns the content that a disk must have at a position, according to the logs on a node.
func (w *World) Reduce(logsOf *rig.Node, to logoracle.Position) *logoracle.Image {
	w.T.Helper()
	files, _ := filepath.Glob(filepath.Join(logsOf.Root(), "resource-r0", "log-*"))
	var logs []logoracle.Log
	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			w.T.Fatal(err)
		}
		defer f.Close()
		length, err := rig.LogLength(name)
		if err != nil {
			w.T.Fatal(err)
		}
		logs = append(logs, logoracle.Log{Name: filepath.Base(name), File: f, Length: length})
	}
	img := logoracle.NewImage(bytes.NewReader(w.Base), w.Size)
	if _, err := logoracle.Reduce(img, logs, to, logoracle.Options{}); err != nil {
		w.T.Fatalf("log of %s up to %v: %v", logsOf.Name, to, err)
	}
	return img
}

// NoSplitBrain checks that no running node reports a split brain or an unknown history.
func (w *World) NoSplitBrain() {
	w.T.Helper()
	for _, n := range w.Cluster.Nodes {
		if n.Running() && n.View("is-split-brain", "r0")+n.View("is-history-unknown", "r0") != "00" {
			w.T.Errorf("%s reports a split brain or an unknown history\n%s", n.Name, n.Adm("view", "all"))
		}
	}
}

// Equal takes the resource down everywhere. All disks must have every acknowledged write and be equal.
func (w *World) Equal(primary *rig.Node) {
	w.T.Helper()
	w.Down(primary)
	want := rig.ReadFile(w.T, w.Disks[primary])[:w.Size]
	w.Judge("disk of "+primary.Name, want, oracle.Options{Durable: oracle.Always})
	for _, n := range w.Cluster.Nodes {
		diffs, err := logoracle.Compare(bytes.NewReader(want), bytes.NewReader(rig.ReadFile(w.T, w.Disks[n])), w.Size, 5)
		if err != nil {
			w.T.Fatal(err)
		}
		if len(diffs) > 0 {
			w.T.Errorf("disks of %s and %s differ: %v", primary.Name, n.Name, diffs)
		}
	}
}

// MustCatch is the negative control of the oracle: it must detect faults in an otherwise correct image.
func (w *World) MustCatch(img []byte, v *oracle.Verdict, asOf uint64) {
	w.T.Helper()
	// a is a sector of the oldest write, b one of the youngest. Without one of the youngest writes the image would still be
	// a correct older state.
	var a, b int64
	var oldest, youngest uint64
	for s := range w.Size / oracle.SectorSize {
		st, err := oracle.ParseStamp(img[s*oracle.SectorSize : (s+1)*oracle.SectorSize])
		if err != nil || st.Write == 0 {
			continue
		}
		if oldest == 0 || st.Write < oldest {
			a, oldest = s, st.Write
		}
		if st.Write > youngest {
			b, youngest = s, st.Write
		}
	}
	if oldest == youngest {
		w.T.Fatalf("no two writes in the image: %s", v.Summary())
	}
	sector := func(p []byte, s int64) []byte { return p[s*oracle.SectorSize : (s+1)*oracle.SectorSize] }
	for _, fault := range []struct {
		name string
		do   func(p []byte)
		want []oracle.Rule
	}{
		{"flipped bit", func(p []byte) { sector(p, a)[100] ^= 1 }, []oracle.Rule{oracle.RuleGarbage}},
		{"swapped sectors", func(p []byte) {
			x := bytes.Clone(sector(p, a))
			copy(sector(p, a), sector(p, b))
			copy(sector(p, b), x)
		}, []oracle.Rule{oracle.RuleMisplaced}},
		{"older generation", func(p []byte) { copy(sector(p, a), sector(w.Base, a)) }, []oracle.Rule{oracle.RuleHole, oracle.RuleTorn}},
	} {
		p := bytes.Clone(img)
		fault.do(p)
		got, err := w.Journal.CheckImage(bytes.NewReader(p), oracle.Options{AsOf: asOf})
		if err != nil {
			w.T.Fatal(err)
		}
		found := false
		for _, r := range fault.want {
			found = found || got.Has(r)
		}
		if !found {
			w.T.Errorf("negative control %q was not detected as %v, but as %v", fault.name, fault.want, fmt.Sprint(got.Violations))
		}
		if d, err := logoracle.Compare(bytes.NewReader(img), bytes.NewReader(p), w.Size, 1); err != nil || len(d) == 0 {
			w.T.Errorf("negative control %q was not found by the comparison (%v)", fault.name, err)
		}
	}
}
