package transport

import (
	"errors"
	"net/http"
	"slices"
	"time"

	"mars/transport/internal/netpath"
)

// awaitedLog is a LogSource that knows whether applications wait for it. Such a log goes first on a saturated path.
type awaitedLog interface {
	// Awaited reports whether a FLUSH waits until a member has its part of the log. It does not block.
	Awaited() bool
}

// ranks has the priority of the frames of each class on a saturated path. Those of the class tree answer reads of
// applications.
var ranks = [numClasses]netpath.Rank{ClassTree: netpath.Awaited, ClassLog: netpath.Log, ClassSync: netpath.Copy}

func rankOf(src LogSource) netpath.Rank {
	if log, ok := src.(awaitedLog); ok && log.Awaited() {
		return netpath.Awaited
	}
	return netpath.Log
}

// pathHasRoom reports whether the next frame of a copy, of so many bytes, should have roomOnPath.
func (fw *frameWriter) pathHasRoom(bytes int) bool {
	fw.sinceRoom += bytes
	if fw.sinceRoom < roomInterval {
		return false
	}
	fw.sinceRoom = 0
	return fw.flow.Starved() && !fw.throttled
}

// frameBytes are consecutive bytes of a reply in two places, so that a payload is sent from where it is.
type frameBytes struct{ header, payload []byte }

func (b frameBytes) len() int { return len(b.header) + len(b.payload) }

// cut returns the first n bytes, and the others.
func (b frameBytes) cut(n int) (first, rest frameBytes) {
	inHeader := min(n, len(b.header))
	first = frameBytes{b.header[:inHeader], b.payload[:n-inHeader]}
	rest = frameBytes{b.header[inHeader:], b.payload[n-inHeader:]}
	return first, rest
}

// joined returns the bytes in one slice.
func (b frameBytes) joined() []byte {
	if len(b.header) == 0 {
		return b.payload
	}
	return slices.Concat(b.header, b.payload)
}

// send writes a part of the reply, and passes it to the network in one piece.
func (c *call) send(p []byte) error { return c.sendBytes(frameBytes{payload: p}) }

func (c *call) sendBytes(b frameBytes) error {
	c.conn.cork()
	_, err := c.w.Write(b.header)
	if err == nil {
		_, err = c.w.Write(b.payload)
	}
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

// sendInTurns sends a frame in the portions that the path to the peer allows. So many bytes wait behind it.
func (fw *frameWriter) sendInTurns(b frameBytes, behind int64) error {
	inTurns := fw.flow.Begin(fw.rank)
	if !inTurns && fw.bundle == nil {
		return fw.sendNow(b)
	}
	for b.len() > 0 {
		if fw.bundle != nil {
			fw.askForSubstreams(b.len())
		}
		grant, err := fw.flow.Acquire(fw.ctx, b.len(), int64(b.len())+behind)
		if err != nil {
			return errors.Join(err, fw.sendNow(b)) // the frame with the error can only follow a whole one
		}
		granted, rest := b.cut(grant.Bytes)
		if err := fw.sendGranted(grant, granted); err != nil {
			return err
		}
		b = rest
	}
	return nil
}

func (fw *frameWriter) sendGranted(grant netpath.Grant, b frameBytes) error {
	if fw.bundle != nil {
		fw.bundle.Send(grant, b.joined())
		return nil
	}
	defer fw.flow.Written(grant)
	return fw.sendNow(b)
}

// sendNow sends bytes of a frame without waiting for a turn. A bundle reports its errors by the end of fw.ctx.
func (fw *frameWriter) sendNow(b frameBytes) error {
	fw.start()
	fw.sentAt = time.Now()
	if fw.bundle != nil {
		fw.bundle.SendOutOfTurn(b.joined())
		return nil
	}
	return fw.c.sendBytes(b)
}

// sendRaw sends a frame that is in one slice, without waiting for a turn.
func (fw *frameWriter) sendRaw(p []byte) error { return fw.sendNow(frameBytes{payload: p}) }
