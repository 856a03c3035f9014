package transport

import (
	"errors"
	"net/http"
	"time"

	"mars/transport/internal/line"
)

// awaitedLog is a LogSource that knows whether applications wait for it. Such a log goes first on a full line.
type awaitedLog interface {
	// Awaited reports whether a FLUSH waits until a member has its part of the log. It does not block.
	Awaited() bool
}

// ranks has the place of the frames of each class on a full line. Those of the class tree answer reads of applications.
var ranks = [numClasses]line.Rank{ClassTree: line.Awaited, ClassLog: line.Log, ClassSync: line.Copy}

func rankOf(src LogSource) line.Rank {
	if log, ok := src.(awaitedLog); ok && log.Awaited() {
		return line.Awaited
	}
	return line.Log
}

// lineHasRoom reports whether the next frame of a copy, of so many bytes, should have roomOnLine.
func (fw *frameWriter) lineHasRoom(bytes int) bool {
	fw.sinceRoom += bytes
	if fw.sinceRoom < roomInterval {
		return false
	}
	fw.sinceRoom = 0
	return fw.flow.Starved() && !fw.throttled
}

// send writes a part of the reply, and passes it to the network in one piece.
func (c *call) send(p []byte) error {
	c.conn.cork()
	_, err := c.w.Write(p)
	if err == nil {
		err = http.NewResponseController(c.w).Flush()
	}
	if uerr := c.conn.uncork(); err == nil {
		err = uerr
	}
	if err != nil {
		return &sentError{err}
	}
	return nil
}

// sendInTurns sends a frame in the portions that the line to the peer allows. So many bytes wait behind it.
func (fw *frameWriter) sendInTurns(b []byte, behind int64) error {
	inTurns := fw.flow.Begin(fw.rank)
	if !inTurns && fw.bundle == nil {
		return fw.sendRaw(b)
	}
	for len(b) > 0 {
		if fw.bundle != nil {
			fw.askForLanes(len(b))
		}
		grant, err := fw.flow.Acquire(fw.ctx, len(b), int64(len(b))+behind)
		if err != nil {
			return errors.Join(err, fw.sendRaw(b)) // the frame with the error can only follow a whole one
		}
		if err := fw.sendGranted(grant, b[:grant.Bytes]); err != nil {
			return err
		}
		b = b[grant.Bytes:]
	}
	return nil
}

func (fw *frameWriter) sendGranted(grant line.Grant, b []byte) error {
	if fw.bundle != nil {
		fw.bundle.Send(grant, b)
		return nil
	}
	defer fw.flow.Written(grant)
	return fw.sendRaw(b)
}

// sendRaw sends bytes of a frame without waiting for a turn. A bundle reports its errors by the end of fw.ctx.
func (fw *frameWriter) sendRaw(b []byte) error {
	fw.start()
	fw.sentAt = time.Now()
	if fw.bundle != nil {
		fw.bundle.SendOutOfTurn(b)
		return nil
	}
	return fw.c.send(b)
}
