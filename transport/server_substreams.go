package transport

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"

	"mars/transport/internal/bundle"
)

// On a long line, one TCP connection is limited by its buffers, and slow after a lost packet. So a log subscription that
// falls behind becomes a bundle: the client opens further connections, the lanes, and the frames are spread over them.

const (
	// maxLanes is the most connections of one log subscription.
	maxLanes = 64
	// laneIdleIntervals is the number of heartbeat intervals without data after which a lane ends. Its connection remains
	// for the next lane of any log.
	laneIdleIntervals = 5
	// lanesHeader, in the reply to a subscription, says that the server will ask for lanes when it needs them.
	lanesHeader = "Mars-Lanes"
)

var errLaneBroken = errors.New("one of the connections of the subscription is broken")

// bundleKey names a bundle. The client has drawn the number.
type bundleKey struct {
	peer   string
	number uint64
}

// openBundle is a bundle that lanes can join.
type openBundle struct {
	*bundle.Writer
	fail context.CancelCauseFunc // ends the subscription
}

// laneOffer is the offer of a client to open lanes. The zero value is no offer.
type laneOffer struct {
	key   bundleKey
	lanes int
}

// acceptLanes returns the offer in a request, and confirms it in the reply.
func (c *call) acceptLanes() (laneOffer, error) {
	_, measurable := gaugeOf(c.conn.Conn)()
	if !measurable || !c.r.URL.Query().Has("bundle") {
		return laneOffer{}, nil
	}
	number, err := c.number("bundle")
	if err != nil {
		return laneOffer{}, err
	}
	c.w.Header().Set(lanesHeader, "1")
	lanes, err := c.number("lanes")
	return laneOffer{bundleKey{c.peer, number}, int(min(lanes, maxLanes))}, err
}

// neededLanes returns how many lanes a log needs, of whose present frame so many bytes are left; 0 if it has enough.
func (ls *logStream) neededLanes(left int) int {
	durable, _, err := ls.src.Wait(ls.ctx, -1)
	if err != nil || ls.throttled { // the next wait for the log returns the error
		return 0
	}
	return min(ls.flow.Needs(durable-ls.off+int64(left)), ls.offer.lanes)
}

// considerBundle turns the subscription into a bundle if it needs lanes. That is only possible between two frames.
func (ls *logStream) considerBundle() error {
	mayBegin := ls.bundle == nil && ls.offer.lanes > 1
	if !mayBegin || !ls.flow.MayNeedMore(ls.durable-ls.off) {
		return nil
	}
	putHeader(ls.header[:], ls.empty(flagHeartbeat|flagBundle|ls.history.flag()))
	if err := ls.sendRaw(ls.header[:]); err != nil {
		return err
	}
	ls.bundle = bundle.NewWriter(ls.flow, ls.c.asLane(), laneIdleIntervals*ls.c.s.cfg.HeartbeatInterval, ls.fail)
	ls.askForLanes = func(left int) { ls.bundle.Ask(ls.neededLanes(left)) }
	ls.c.s.bundles.Store(ls.offer.key, openBundle{ls.bundle, ls.fail})
	return nil
}

// endBundle releases the lanes, if there are any.
func (ls *logStream) endBundle() {
	if ls.bundle != nil {
		ls.c.s.bundles.Delete(ls.offer.key)
		ls.bundle.Close()
	}
}

func (c *call) asLane() bundle.Lane { return bundle.Lane{Socket: c.conn.socket, Send: c.send} }

// lane lends the connection to a subscription of the same peer.
func (c *call) lane() error {
	number, err := strconv.ParseUint(c.r.PathValue("bundle"), 10, 64)
	if err != nil {
		return fmt.Errorf("%w: number of the bundle: %v", ErrRefused, err)
	}
	found, ok := c.s.bundles.Load(bundleKey{c.peer, number})
	if !ok {
		return fmt.Errorf("bundle %d: %w", number, fs.ErrNotExist)
	}
	c.w.Header().Set("Content-Type", "application/x-mars-segments")
	if err := c.send(nil); err != nil {
		return err
	}
	b := found.(openBundle)
	stop := context.AfterFunc(c.ctx, func() { b.fail(errLaneBroken) })
	defer stop()
	b.Serve(c.asLane())
	return nil
}
