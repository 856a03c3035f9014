package sweep

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"testing"
	"testing/synctest"

	"mars/device"
	"mars/device/internal/disk"
	"mars/device/nbd"
	"mars/internal/format/volume"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

// gapRun is a primary that passes through emergency mode several times, while a replica stays behind. No log has these
// writes, so the oracle is the disk: the change tracker has to cover each sector that differs from the replica.
type gapRun struct {
	t      *testing.T
	rng    *rand.Rand
	mutant *mutant
	fs     *crashfs.FS
	n      *node
	size   int64
	log    int // the newest one

	replica    []byte
	replicaLog int // the replica has all of it

	points int
	found  error
}

const gapDiskSize = 512 << 10 // the emergency bitmap has three sectors of bits

// check reads the change tracker as marsd does after a crash.
func (g *gapRun) check(fs *crashfs.FS) error {
	n, err := open(fs, volume.Plain(g.size), nil)
	if err != nil {
		return err
	}
	defer n.kill(fs)
	written := device.ReadChangeTracker(fs, resDir+"/local-"+host+"/written", g.size, n.told.pos.Log)
	m := device.NewDirtyBitmap(g.size, 512)
	image, err := fs.ReadFile(diskPath)
	for _, how := range []disk.WriteKind{disk.InGap, disk.InLog} {
		err = errors.Join(err, written.AddSince(how, g.replicaLog+gapStep, m))
	}
	for off := int64(0); off < g.size && err == nil; off += 512 {
		if !bytes.Equal(image[off:off+512], g.replica[off:off+512]) && m.NextMarked(off, g.size) != off {
			err = fmt.Errorf("the write at %d is not recorded", off)
		}
	}
	return err
}

// start starts marsd on fs.
func (g *gapRun) start(fs *crashfs.FS) {
	var err error
	g.fs = fs
	g.n, err = open(g.mutant.wrap(fs), volume.Plain(g.size), nil)
	must(g.t, err)
	end, _, err := g.n.e.Recover(g.t.Context(), false)
	must(g.t, err)
	g.log = following(end).Seq
	g.resume()
}

// watch checks the states that a crash before each change of fs leaves.
func (g *gapRun) watch(fs *crashfs.FS) *crashfs.FS {
	fs.OnOp(func(c *crashfs.Cut) {
		for _, p := range crashfs.Policies {
			if g.found != nil || c.Op.Kind&mutating == 0 {
				return
			}
			g.points++
			if err := g.check(c.Crash(p, g.rng)); err != nil {
				g.found = fmt.Errorf("%v before %v of %s: %w", p, c.Op.Kind, c.Op.Path, err)
			}
		}
	})
	return fs
}

const gapStep = 10 // log numbers

func (g *gapRun) bypass() {
	g.log += gapStep
	must(g.t, g.n.e.StartBypass(g.t.Context(), logName(g.log), func() error { return nil }))
}

func (g *gapRun) resume() { must(g.t, g.n.e.StartLogging(logName(g.log))) }

// write writes to two new places, and trims a third one.
func (g *gapRun) write() {
	at := func() int64 { return g.rng.Int64N(g.size/512-16) * 512 }
	data := bytes.Repeat([]byte{byte(g.log)}, 1024)
	g.submit(nbd.Op{Off: at(), Len: 1024, Data: data}, nbd.Op{Off: at(), Len: 1024, Data: data},
		nbd.Op{Kind: nbd.OpTrim, Off: at(), Len: 8192})
}

func (g *gapRun) submit(ops ...nbd.Op) { must(g.t, g.n.e.Submit(ops)) }

// killBeforeSync kills marsd when the entry for a write is in the page cache only. The client repeats that write.
func (g *gapRun) killBeforeSync() {
	op := nbd.Op{Off: g.size - 512, Len: 512, Data: make([]byte, 512)}
	killed := g.fs.KillState()
	g.fs.OnOp(func(c *crashfs.Cut) {
		if c.Op.Kind == crashfs.OpDatasync {
			killed = c.KillState()
		}
	})
	g.submit(op)
	g.fs.OnOp(nil)
	g.n.kill(g.fs)
	g.start(g.watch(killed))
	g.bypass()
	g.submit(op)
}

func (g *gapRun) execute(seed uint64, meta crashfs.Metadata) {
	t := g.t
	g.rng, g.size = rand.New(rand.NewPCG(seed, 5)), gapDiskSize/2
	g.replica, g.replicaLog = bytes.Repeat([]byte{0xff}, gapDiskSize), 1
	fs, err := newDisk(seed, meta, volume.Plain(gapDiskSize), g.replica)
	must(t, err)
	g.start(fs)
	fs.SyncAll()
	g.watch(fs)

	g.bypass()
	g.write()
	g.size = gapDiskSize
	must(t, g.n.e.Resize(g.size))
	g.write()
	g.killBeforeSync()
	g.resume()
	g.write()
	must(t, g.n.close())
	g.start(g.fs)

	// The replica has synced, and the record starts over.
	must(t, g.n.e.WriteBack(t.Context()))
	g.replica, err = g.fs.ReadFile(diskPath)
	g.replicaLog = g.log
	must(t, errors.Join(err, g.n.e.ForgetGaps()))
	g.bypass()
	g.write()
	must(t, g.n.close())
}

// skipSyncOf returns a mutant that never syncs the file of this name.
func skipSyncOf(file string) *mutant {
	return &mutant{name: file + " is not synced", datasync: func(_ *mutant, f *mutantFile) error {
		if path.Base(f.name) == file {
			return nil
		}
		return f.File.Datasync()
	}}
}

// After a crash at any point of emergency mode, of growth in it, and of the restart, all writes are known. Negative
// control: each mutant loses some.
func TestSweepOfEmergency(t *testing.T) {
	seed := testutil.Seed(t)
	sound := &mutant{name: "sound"}
	for _, m := range []*mutant{
		sound, skipSyncOf("written"), skipSyncOf("written-fine"), skipSyncOf(".tmp-written"), skipSyncOf(".tmp-written-fine"),
		{name: "the names of grown files are not synced", syncDir: func(_ *mutant, fs *crashfs.FS, dir string) error {
			if dir == resDir+"/local-"+host {
				return nil
			}
			return fs.SyncDir(dir)
		}},
	} {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				g := &gapRun{t: t, mutant: m}
				g.execute(seed, crashfs.Unordered)
				for round := range uint64(testutil.ByTier(0, 3, 20)) {
					g.execute(seed+1+round, []crashfs.Metadata{crashfs.Journaled, crashfs.Unordered}[round%2])
				}
				t.Logf("%d points: %v", g.points, g.found)
				if (g.found == nil) != (m == sound) {
					t.Error("want a finding for each mutant, and none without one")
				}
			})
		})
	}
}
