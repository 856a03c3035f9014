package sim

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/diskstate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
)

// Seeds from volumeSeeds to the seeds with rounds have three members and three volumes. With an odd one the volumes are
// added and removed during the faults.
const volumeSeeds = 400_000_000

// The plans of resources with volumes. The last segment is for growth.
var (
	// splitWAL has a volume with two segments from the beginning.
	splitWAL = volume.Layout{{Len: 24 << 10}, {Volume: "wal", Len: 8 << 10}, {Volume: "index", Len: 16 << 10}, {Volume: "wal", Len: 16 << 10}, {Len: growth}}
	// oneByOne has volumes that can be added one by one. marsadm refuses smaller ones.
	oneByOne = volume.Layout{{Len: 32 << 10}, {Volume: "wal", Len: 68 << 10}, {Volume: "index", Len: 68 << 10}, {Volume: "wal", Len: growth}}
)

func hasVolumes(seed uint64) bool { return seed >= volumeSeeds && seed < roundSeeds }

// addVolumes gives the resource of a schedule further volumes.
func (s *schedule) addVolumes() {
	s.zeroes = true
	if s.seed%2 == 0 {
		s.volumes, s.disk, s.segments = splitWAL, splitWAL.Size(), 4
		return
	}
	r := rand.New(rand.NewPCG(s.seed, 0x766f6c75))
	s.volumes, s.disk, s.segments = oneByOne, oneByOne.Size(), 1+r.IntN(3)
	for range 3 - s.segments {
		e, given := s.draw(r), s.draw(r)
		e.kind, e.at, given.kind = addVolume, e.at/2, giveDisks
		s.events = append(s.events, e, given)
	}
	if s.segments == 3 || r.IntN(3) == 0 {
		e := s.draw(r)
		e.kind = removeVolume
		s.events = append(s.events, e)
	}
}

// layout returns the layout of the resource as n knows it; nil if n is down.
func (n *node) layout() volume.Layout {
	l, _ := volume.Parse(n.get(schema.Size.Of(res).Path))
	return l
}

// addVolume adds the next volume of the plan on the primary, and reports success.
func (w *world) addVolume() bool {
	p := w.primary()
	if p == nil || p.serving() == nil {
		w.note("no primary: no volume is added")
		return false
	}
	s := p.serving()
	end := s.eng.Size()
	i := slices.IndexFunc(w.s.plan().Volumes(), func(v volume.Volume) bool { return v.Start == end })
	if i < 0 || len(p.admin) > 0 {
		w.note("the plan has no volume at %d, or a command runs: none is added", end)
		return false
	}
	name := w.s.plan().Volumes()[i].Name
	if !w.resetTail(s) {
		return false
	}
	code, _ := p.marsadm(commandTime, "add-volume", string(res), name, diskOf(name), fmt.Sprint(w.s.plan().Cut(w.s.ungrown()).SizeOf(name)))
	if code == 0 {
		w.stat(func(s *stats) { s.added++ })
	}
	return code == 0
}

// giveDisks gives n a disk for each volume that has none there. It reads the links just before each command: if a
// takeover has removed the volume meanwhile, the command would add another one.
func (n *node) giveDisks() bool {
	ok := true
	for _, v := range n.w.s.plan().Volumes()[1:] {
		for len(n.admin) > 0 {
			time.Sleep(10 * time.Millisecond)
		}
		t := n.snapshot()
		if t == nil || !n.isMember() {
			return false
		}
		if n.layout().SizeOf(v.Name) > 0 && diskstate.VolumeDisk(t, res, n.name, v).Path == "" {
			code, _ := n.marsadm(commandTime, "add-volume", string(res), v.Name, diskOf(v.Name))
			ok = ok && code == 0
		}
	}
	return ok
}

// removeVolume lets the application release a volume, removes that on the primary, and reports success.
func (w *world) removeVolume(name string) bool {
	p := w.primary()
	if p == nil {
		w.note("no primary: no volume is removed")
		return false
	}
	w.mu.Lock()
	w.released[name] = true
	w.mu.Unlock()
	for s := p.serving(); s != nil && s.serves() && s.InFlight() > 0; {
		if !w.wait(10 * time.Millisecond) {
			return false
		}
	}
	time.Sleep(300 * time.Millisecond) // marsd publishes that
	code, _ := p.marsadm(commandTime, "remove-volume", string(res), name)
	if code == 0 {
		w.stat(func(s *stats) { s.removed++ })
	}
	return code == 0
}

// resizeArgs returns the arguments of marsadm resize that let the address space grow to a size; nil if the plan does not
// allow that on n.
func (n *node) resizeArgs(bytes int64) []string {
	plan, l := n.w.s.plan(), n.layout()
	name := plan[len(plan)-1].Volume
	if !plan.IsPlain() && (l.Size() < n.w.s.ungrown() || l.SizeOf(name) == 0) {
		return nil
	}
	return []string{"resize", volume.DeviceName(res, name), fmt.Sprint(plan.Cut(bytes).SizeOf(name))}
}

// joinArgs returns the arguments of marsadm join-resource, with a disk for each volume that n knows.
func (n *node) joinArgs() []string {
	args := []string{"join-resource", string(res), diskPath}
	for _, v := range n.layout().Volumes() {
		if v.Name != volume.First {
			args = append(args, v.Name+"="+diskOf(v.Name))
		}
	}
	return args
}

// plantVolumes sets the links that name the disks of a member for the further volumes.
func (w *world) plantVolumes(m *node, set func(path, value string)) {
	for _, v := range w.s.firstLayout().Volumes()[1:] {
		set(schema.VolumeDisk.Of(res, m.name, v.Name).To(schema.DiskOfVolume{Start: v.Start, Path: diskOf(v.Name)}))
	}
}

// otherVolumes describes how the layout on n differs from that of the device; "" if it does not.
func (n *node) otherVolumes(pri *session) string {
	want := pri.eng.Layout()
	if l := n.layout(); !l.Same(want) {
		return fmt.Sprintf("the device on %s has the size %v, but on %s it is %v", pri.n.name, want, n.name, l)
	}
	if t := n.snapshot(); !want.IsPlain() && t != nil && n.isMember() && !diskstate.Layout(t, res, n.name).Same(want) {
		return fmt.Sprintf("the device on %s has the volumes %v, but the replica on %s has %v", pri.n.name, want, n.name, diskstate.Layout(t, res, n.name))
	}
	return ""
}

// faultyWithVolumes has the seeds with volumes that have found a fault.
var faultyWithVolumes = []uint64{
	volumeSeeds + 61, // members divide adjacent holes differently, so verify cannot compare their scans
	434207923,        // a member with paused replay does not publish what it fetches after a power cut
	496326930,        // a status link that its author lost in a power cut stays on a peer with a proof of an older value
}

// TestVolumes plays seeds with volumes.
func TestVolumes(t *testing.T) {
	nth := func(n uint64) uint64 { return volumeSeeds + n%(roundSeeds-volumeSeeds) }
	family{seed: nth, short: 1, fixed: 8, faulty: faultyWithVolumes}.test(t)
}

// Negative control: the checks find a node that flushes only the disk of the first volume.
func TestVolumeMutant(t *testing.T) {
	once(t)
	firstOnly := func(_ *node, fs *crashfs.FS) vfs.FS { return firstDiskFS{fs} }
	r := playVolumes(t, 1, 3, func(w *world) {
		w.until(w.now() + 2*time.Second) // the replicas write back
		w.fail(w.nodes[1], powerCut, uint64(crashfs.LoseAll)<<20)()
		w.until(w.now() + time.Second)
	}, options{wrap: firstOnly})
	if !r.has("P4") {
		t.Errorf("findings %.600v, want P4", r.found)
	}
}

// firstDiskFS does not flush the disks of further volumes.
type firstDiskFS struct{ *crashfs.FS }

func (f firstDiskFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	h, err := f.FS.OpenFile(name, flag, perm)
	if err != nil || !strings.HasPrefix(name, diskPath+".") {
		return h, err
	}
	return unflushedFile{h}, nil
}

type unflushedFile struct{ vfs.File }

func (unflushedFile) Datasync() error { return nil }
