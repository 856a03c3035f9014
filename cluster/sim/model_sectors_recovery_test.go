package sim

import (
	"bytes"
	"context"
	"errors"
	"os"
	"time"

	histories "mars/cluster/model/history"
	"mars/internal/storage/extent"
)

// This file has the operations of the step "sectors" in which a primary loses flushed records that its own version link
// does not cover yet. Only the links of the other members show that loss, and they arrive late.

// unpublishedEnd is the end of the log of a stopped primary, which all members have.
type unpublishedEnd struct {
	path string
	from int64 // the length that the links on the primary have
	data []byte
}

// flipUnpublished: recovery takes the damaged record from a member, and does not cut it off.
func (x *wornResource) flipUnpublished(block extent.Range) {
	end, ok := x.stopWithUnpublishedEnd(block)
	if !ok {
		return
	}
	at := bytes.Index(end.data, x.content[block.Off:block.End()])
	x.flipBit(x.leader, end.path, end.from+int64(at))
	x.bootUnheard()
}

// loseUnpublished: a primary whose log is shorter than a copy does not serve, until it has that part again.
func (x *wornResource) loseUnpublished(block extent.Range) {
	end, ok := x.stopWithUnpublishedEnd(block)
	if !ok {
		return
	}
	x.replaceEnd(end, nil)
	x.bootUnheard()
	if x.await(reconnectTime, func() bool { return x.served() != nil }) {
		x.w.violation("P23", "%s serves %s without flushed writes that its replica has", x.leader.name, x.name)
	}
	x.breakMachine("stop", x.leader)
	x.replaceEnd(end, end.data)
	x.boot(x.leader)
}

// loseUnreplayed is loseUnpublished in a log that the members have fetched, but whose replay they have not begun.
func (x *wornResource) loseUnreplayed(block extent.Range) {
	x.onFollowers("pause-replay")
	x.pass(time.Second)
	x.write(block) // so that replay stays in this log
	x.must(x.leader, "log-rotate")
	x.loseUnpublished(block)
	x.onFollowers("resume-replay")
}

// stopWithUnpublishedEnd writes a block until the members have its record before the primary has published it.
func (x *wornResource) stopWithUnpublishedEnd(block extent.Range) (end unpublishedEnd, ok bool) {
	const tries = 20
	ctx, cancel := context.WithTimeout(context.Background(), settleTime)
	defer cancel()
	engine := x.served().replica.Engine()
	hold, err := engine.Hold(ctx, func(error) {})
	if err != nil {
		x.w.violation("P31-blocks", "%s cannot hold its disk: %v", x.name, err)
		return end, false
	}
	defer hold.Release()
	for range tries {
		x.write(block)
		end.path = x.newestLog()
		log := engine.LogEnd()
		x.awaitShipped(end.path, log.Offset)
		end.from = histories.Read(x.leader.snapshot(), x.name).Length(log.Log)
		if end.from < log.Offset && !x.w.failed() {
			x.breakMachine("stop", x.leader)
			content, _ := x.follower().files().ReadFile(end.path) // awaitShipped has read it
			end.data = content[end.from:log.Offset]
			x.pass(reconnectTime)
			return end, true
		}
	}
	return end, false
}

// awaitShipped waits in short steps until the copies of a log have a length.
func (x *wornResource) awaitShipped(path string, length int64) {
	deadline := x.w.now() + answerTime
	for _, n := range x.followers() {
		for !x.w.failed() {
			if content, _ := n.files().ReadFile(path); int64(len(content)) >= length { // it may not have arrived yet
				break
			}
			if x.w.now() > deadline {
				x.w.violation("P31-blocks", "%s on %s does not get the last write", path, n.name)
			}
			time.Sleep(time.Millisecond)
		}
	}
}

// replaceEnd durably replaces the end of the log of the stopped primary.
func (x *wornResource) replaceEnd(end unpublishedEnd, data []byte) {
	f, err := x.leader.files().OpenFile(end.path, os.O_RDWR, 0)
	if err == nil {
		cutErr := f.Truncate(end.from)
		_, writeErr := f.WriteAt(data, end.from)
		err = errors.Join(cutErr, writeErr, f.Datasync(), f.Close())
	}
	if err != nil {
		x.w.violation("scenario", "replace the end of %s on %s: %v", end.path, x.leader.name, err)
	}
}

// bootUnheard starts the primary, which reaches the other members only after it has read its log.
func (x *wornResource) bootUnheard() {
	reconnect := x.w.beginFault(event{kind: isolate, node: x.leader.i})
	x.boot(x.leader)
	reconnect()
}
