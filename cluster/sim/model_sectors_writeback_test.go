package sim

import (
	"bytes"
	"context"
	"path/filepath"
	"time"

	"mars/internal/storage/extent"
)

// This file has the operations of the step "sectors" in which writeback meets a fault.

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

// writeSector overwrites the first sector of a block.
func (x *wornResource) writeSector(block extent.Range) { x.write(firstSector(block)) }

// flipInOwnLog lets a client find the damaged record of an even block, and writeback that of an odd one.
func (x *wornResource) flipInOwnLog(block extent.Range) {
	x.withDamagedOwnLog(block, func() {
		if block.Off/blockSize%2 == 0 {
			x.checkDevice()
		}
	})
}

// flipAndCrash lets recovery find a damaged record.
func (x *wornResource) flipAndCrash(block extent.Range) {
	x.withDamagedOwnLog(block, func() { x.interrupt("crash", x.leader) })
}

// withDamagedOwnLog damages a record that the primary has shipped, and calls meanwhile before its writeback.
func (x *wornResource) withDamagedOwnLog(block extent.Range, meanwhile func()) {
	ctx, cancel := context.WithTimeout(context.Background(), settleTime)
	defer cancel()
	hold, err := x.served().replica.Engine().Hold(ctx, func(error) {})
	if err != nil {
		x.w.violation("P31-blocks", "%s cannot hold its disk: %v", x.name, err)
		return
	}
	defer hold.Release()
	x.writeAndFlip(block, x.leader)
	meanwhile()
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
	x.write(block)
	if x.w.failed() {
		return
	}
	path := x.newestLog()
	data := x.content[block.Off:block.End()]
	at := -1
	for _, holder := range x.holders {
		hasRecord := func() bool {
			log, _ := holder.files().ReadFile(path) // it may not have arrived yet
			at = bytes.LastIndex(log, data)
			return at >= 0
		}
		if !x.await(answerTime, hasRecord) {
			x.w.violation("P31-blocks", "%s on %s does not get the last write", path, holder.name)
			return
		}
	}
	x.pass(time.Second) // until the copies are durable
	x.flipBit(n, path, int64(at))
}

// newestLog returns the path of the log that the primary writes.
func (x *wornResource) newestLog() string {
	replica := x.served().replica
	return filepath.Join(replica.Dir(), replica.Engine().LogEnd().Log.String())
}
