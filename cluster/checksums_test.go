package cluster

import (
	"bytes"
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"mars/cluster/model/job"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// newChecked is newVerified whose disks are covered with checksums.
func newChecked(t *testing.T, prepare func(*testNode), names ...string) verified {
	t.Helper()
	v := newVerified(t, prepare, names...)
	v.awaitChecksums()
	return v
}

// awaitChecksums waits until all disks are covered, and the primary knows that.
func (v verified) awaitChecksums() {
	v.t.Helper()
	for _, n := range v.nodes {
		n.await("has all checksums", func() bool {
			w := n.node.workers.Get("r0")
			return w != nil && w.Engine() != nil && w.Engine().Checksums().Covered == size
		})
		v.nodes[0].awaitLink(schema.ChecksumsCovered.Of("r0", n.name).To(schema.ChecksumCoverage{Percent: 100}))
	}
}

func (n *testNode) healedBlocks() int64 {
	return n.node.workers.Get("r0").Engine().Counters().HealedBlocks
}

// readByte reads from the device of n.
func (n *testNode) readByte(off int64) (byte, error) {
	client := n.device("r0")
	defer client.Close()
	block := make([]byte, 4096)
	err := client.Read(n.t.Context(), block, off)
	return block[0], err
}

// Checksums stay through a stop, a kill and a reload. A scrub heals either of two copies, and needs no vote.
func TestScrubHeals(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newChecked(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		for _, stop := range []func(*testNode){(*testNode).stop, (*testNode).kill} {
			v.writeBlock(0, 'X')
			stop(a)
			a.start()
		}
		a.device("r0").Close()
		a.flip(oldData)
		a.reloadMarsd()
		v.writeBlock(0, 'Y')
		a.verify(schema.VerifyCompare, "a repaired, b equal")
		b.flip(oldData)
		a.verify(schema.VerifyCompare, "a equal, b repaired")
		if healed := a.verdicts()["b"].Repaired; healed != 4096 {
			t.Errorf("the scrub reports %d healed bytes", healed)
		}
		v.wantByte(oldData, 'A')
		a.verify(schema.VerifyCompare, "a equal, b equal")
	})
}

// One intact copy wins against two that have the same wrong bit.
func TestChecksumBeatsMajority(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newChecked(t, nil, "a", "b", "c")
		a, c := v.nodes[0], v.nodes[2]
		a.flip(oldData)
		c.flip(oldData)
		a.verify(schema.VerifyCompare, "a repaired, b equal, c repaired")
		v.wantByte(oldData, 'A')
	})
}

// A scheduled scrub does not replace a block by content that its checksum refutes.
func TestScheduledScrubKeepsError(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newChecked(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		eng := b.node.workers.Get("r0").Engine()
		b.flip(oldData + 1)
		if err := eng.DropChecksums("so that the next ones cover the wrong bit"); err != nil {
			t.Fatal(err)
		}
		v.awaitChecksums()
		a.flip(oldData)
		a.verify(schema.VerifyScheduled, "a different unreadable not-repaired, b unproven alone")
		if _, err := a.readByte(oldData); !errors.Is(err, syscall.EIO) {
			t.Errorf("the read of the corrupt block gives %v", err)
		}
	})
}

// A scrub proves the only copy. A corrupt block of it gives an error until a forced repair accepts it.
func TestChecksumsOfSingleCopy(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a := newChecked(t, nil, "a").nodes[0]
		a.verify(schema.VerifyCompare, "a equal")
		a.flip(oldData)
		a.verify(schema.VerifyCompare, "a different unreadable")
		a.verify(schema.VerifyRepair, "a different unreadable not-repaired")
		if _, err := a.readByte(oldData); !errors.Is(err, syscall.EIO) {
			t.Errorf("the read of the corrupt block gives %v", err)
		}
		if _, err := a.readByte(oldData + 4096); err != nil {
			t.Errorf("the read of the next block gives %v", err)
		}
		a.verify(schema.VerifyForce, "a equal")
		if got, err := a.readByte(oldData); err != nil || got != 'A'^1 {
			t.Errorf("the accepted block has %q: %v", got, err)
		}
	})
}

func TestSingleCopyWithoutChecksumsIsUnproven(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		newVoting(t, nil, "a").nodes[0].verify(schema.VerifyCompare, "a unproven alone")
	})
}

// An edit that the samples miss is reverted as a whole, by the scrub that its sign starts.
func TestUnnoticedEditIsReverted(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newChecked(t, nil, "a", "b")
		a := v.nodes[0]
		v.writeBlock(0, 'X')
		a.stop()
		a.editImage()
		a.flip(oldData + mib)
		a.start()
		if got, err := a.readByte(oldData); err != nil || got != 'A' {
			t.Errorf("a client reads %q: %v", got, err)
		}
		a.awaitEdit("a", verifystate.NoEdit)
		v.wantByte(oldData+mib, 'A')
		kept, err := os.ReadFile(a.node.workers.Get("r0").Path(schema.ReplacedBlocksFile))
		if blocks := bytes.Count(kept, []byte(`"address"`)); err != nil || blocks != 2 {
			t.Errorf("%d replaced blocks are kept: %v", blocks, err)
		}
	})
}

// With checksums off before the disk is opened again, such an edit stays.
func TestEditStaysWithoutChecksums(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newChecked(t, nil, "a", "b")
		a := v.nodes[0]
		v.writeBlock(0, 'X')
		a.whileDetached(func() {
			a.editImage()
			a.put(schema.Checksums.Of("r0").To(false))
		})
		a.awaitEdit("a", verifystate.EditFound)
		a.verify(schema.VerifyForce, "a repaired, b repaired")
		v.wantByte(oldData, 'A'^1)
	})
}

func TestResyncChecksSource(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newChecked(t, nil, "a", "b", "c")
		a, c := v.nodes[0], v.nodes[2]
		a.flip(oldData)
		c.flip(oldData)
		v.syncAgain(c)
		v.wantByte(oldData, 'A')
		v.awaitChecksums()
	})
}

// Checksums that were off do not come back with their old values.
func TestChecksumsOffAndOn(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b")
		a := v.nodes[0]
		v.writeBlock(oldData, 'X')
		a.stop()
		a.start()
		a.device("r0").Close()
		if isRegular(a.node.workers.Get("r0").Path(schema.ChecksumIndexFile)) || schema.ChecksumsCovered.Of("r0", "a").Exists(a.node.tree) {
			t.Error("checksums that are off have a file or a link")
		}
		a.put(schema.Checksums.Of("r0").To(true))
		v.awaitChecksums()
		a.verify(schema.VerifyCompare, "a equal, b equal")
		a.flip(oldData)
		if got, err := a.readByte(oldData); err != nil || got != 'X' {
			t.Errorf("a client reads %q: %v", got, err)
		}
	})
}

// Without any setting, one scrub follows the initial sync. It heals what no client reads.
func TestFirstScrub(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		v := newChecked(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		b.flip(oldData)
		time.Sleep(5 * time.Minute) // fake time
		a.await("has requested a scrub", func() bool { return schema.Verify.Of("r0").Exists(a.node.tree) })
		first := schema.Verify.Of("r0").Get(a.node.tree)
		a.awaitOutcomes(first.Token, "a equal, b repaired")
		time.Sleep(6 * time.Minute) // fake time
		if last := schema.Verify.Of("r0").Get(a.node.tree); last != first {
			t.Errorf("the scrub %v has followed %v", last, first)
		}
	})
}

func TestBackupChecksSource(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := archived{verified: newChecked(t, nil, "a", "b"), target: t.TempDir()}
		x.writer = x.nodes[1]
		x.writeBlock(4096, 1)
		x.writer.flip(oldData)
		x.order(job.ArchiveOrder{Action: job.ArchiveBackUp, Target: x.target}, "done")
		if !x.has(x.nodes[0].logEnd(), 1) || x.writer.healedBlocks() != 1 {
			t.Error("the backup is missing, or has not healed the flipped bit")
		}
	})
}

// A clone gets a corrupt block from another member. It keeps the older content of its snapshot, and the writes to that.
func TestCloneChecksSource(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newChecked(t, nil, "a", "b")
		a := v.nodes[0]
		snap, err := a.node.workers.Get("r0").Engine().TakeSnapshot(t.Context(), snapshot.Spec{Name: "s", Writable: true})
		if err == nil {
			err = snap.WriteAt(pattern('W'), mib)
		}
		if err != nil {
			t.Fatal(err)
		}
		v.writeBlock(0, 'X')
		v.awaitSameDisks(a)
		a.flip(oldData)

		a.disk += "-clone"
		a.makeDisk('C')
		a.create("clone")
		a.device("clone").Close()
		a.put(schema.Incomplete.Of("clone").To(schema.CloneOrder{Source: "r0", Snapshot: "s", Token: "T"}))
		a.newJob("clone").await(job.Fill.Request(job.FillArgs{Order: "T"}).String(), "done,")
		want := bytes.Repeat([]byte{'A'}, size)
		copy(want[mib:], pattern('W'))
		if a.diskSum() != digestOf(want) {
			t.Error("the clone does not have the right content of the snapshot")
		}
	})
}

// checksumMutants are the negative control of the tests above.
var checksumMutants = mutants.Group{
	Run: "^Test(ScrubHeals|ChecksumsOfSingleCopy|SingleCopyWithoutChecksums|ScheduledRepair)",
	Mutants: []mutants.Mutant{
		{Name: "healed damage is not reported", In: "scrub.intactOutcome", Old: "repaired > 0", New: "false"},
		{Name: "a copy without checksums proves itself", In: "scrub.judge", Old: "p.scan.Checked && ", New: ""},
		{Name: "each repair accepts corruption",
			In: "scrub.scanner.startReading", Old: "run.Order.Mode == schema.VerifyForce && ", New: ""},
		{Name: "unproven copies win a scheduled repair",
			In: "scrub.sources", Old: "case order.Mode == schema.VerifyScheduled:", New: "case false:"},
	},
}
