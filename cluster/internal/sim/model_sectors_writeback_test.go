package sim

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"mars/device"
	"mars/internal/format/extent"
	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// This file has the operations of the step "sectors" in which writeback meets a fault.

// Negative control: the model notices a block that is completed with zeroes, and a record that is not checked.
func TestRescueMutants(t *testing.T) {
	testutil.Long(t)
	for name, mistake := range map[string]overlay.Patch{
		"block-is-not-completed": {File: "device/internal/writeback/mend.go", Old: "bad.Subtract(logged)", New: "logged[:0]"},
		"record-is-not-checked":  {File: "internal/format/logrecord/single.go", Old: "sum == h.seal", New: "sum != 0"},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.DetectsIn(t, testutil.TierAll, mistake, "-run=TestScenarioFiles/sector-beside-write-and-flipped-log")
		})
	}
}

// cutsWornBlock reports whether a write covers only a part of a wornBlock. The kernel would have to read that first.
func (d modelDisk) cutsWornBlock(bufs [][]byte, off int64) bool {
	end := off
	for _, p := range bufs {
		end += int64(len(p))
	}
	cuts := func(border int64) bool {
		_, bad := d.n.w.model.worn.Load(wornBlock{d.n, diskBlock{d.name, border / blockSize}})
		return bad && border%blockSize != 0
	}
	return cuts(off) || cuts(end)
}

// writeSector overwrites the first sector of a block, unless that is lost.
func (x *wornResource) writeSector(block extent.Range) {
	if !x.lost.Overlaps(block) {
		x.write(extent.Range{Off: block.Off, Len: 512})
	}
}

// overwriteAhead lets the primary overwrite a block while the other members still have its old content.
func (x *wornResource) overwriteAhead(block extent.Range) {
	onFollowers := func(verb string) {
		for _, n := range x.holders {
			if n != x.leader {
				x.must(n, verb)
			}
		}
	}
	onFollowers("pause-replay")
	x.pass(time.Second)
	x.write(block)
	x.pass(5 * time.Second)
	onFollowers("resume-replay")
	x.awaitCopies()
}

// flipInOwnLog damages a record that the primary has shipped, and not yet written back.
func (x *wornResource) flipInOwnLog(block extent.Range) {
	ctx, cancel := context.WithTimeout(context.Background(), settleTime)
	defer cancel()
	hold, err := x.served().replica.Engine().Hold(ctx, func(error) {})
	if err != nil {
		x.w.violation("P31-blocks", "%s cannot hold its disk: %v", x.name, err)
		return
	}
	defer hold.Release()
	x.writeAndFlip(block, x.leader)
	if block.Off/blockSize%2 == 0 { // otherwise writeback finds the damage
		x.checkDevice()
	}
}

// flipInCopiedLog damages a record that a secondary has fetched, and not yet replayed.
func (x *wornResource) flipInCopiedLog(block extent.Range) {
	x.must(x.follower(), "pause-replay")
	x.pass(time.Second)
	x.writeAndFlip(block, x.follower())
	x.must(x.follower(), "resume-replay")
}

// writeAndFlip writes a block. When all members have its record, it flips a bit of that in the log of n.
func (x *wornResource) writeAndFlip(block extent.Range, n *node) {
	replica := x.served().replica
	path := filepath.Join(replica.Dir(), device.LogEnd(replica.Engine()).Log.String())
	x.write(block)
	data := x.content[block.Off:block.End()]
	at := -1
	for _, holder := range x.holders {
		hasRecord := func() bool {
			log, _ := holder.files().ReadFile(path) // it may not have arrived yet
			at = bytes.LastIndex(log, data)
			return at >= 0
		}
		if !x.await(answerTime, hasRecord) {
			return // a rotation has come in between
		}
	}
	x.pass(time.Second) // until the copies are durable
	f, err := n.files().OpenFile(path, os.O_RDWR, 0)
	if err == nil {
		_, err = f.WriteAt([]byte{data[0] ^ 1}, int64(at))
		err = errors.Join(err, f.Datasync(), f.Close())
	}
	if err != nil {
		x.w.violation("scenario", "flip a bit of %s on %s: %v", path, n.name, err)
	}
}
