package transport

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"

	"mars/transport/internal/netpath"
)

// On a WAN, one TCP connection is limited by its buffers, and slow after a lost packet. So a log subscription that
// falls behind becomes a bundle: the client opens further connections, the substreams, and the frames are spread over
// them. The wire protocol calls a substream a lane.

const (
	// maxSubstreams is the most connections of one log subscription.
	maxSubstreams = 64
	// substreamIdleIntervals is the number of heartbeat intervals without data after which a substream ends. Its
	// connection remains for the next substream of any log.
	substreamIdleIntervals = 5
	// substreamsHeader, in the reply to a subscription, says that the server will ask for substreams when it needs
	// them.
	substreamsHeader = "Mars-Lanes"
)

var errSubstreamBroken = errors.New("one of the connections of the subscription is broken")

// bundleKey names a bundle. The client has drawn the number.
type bundleKey struct {
	peer   string
	number uint64
}

// openBundle is a bundle that substreams can join.
type openBundle struct {
	*netpath.BundleWriter
	fail context.CancelCauseFunc // ends the subscription
}

// substreamOffer is the offer of a client to open substreams. The zero value is no offer.
type substreamOffer struct {
	key        bundleKey
	substreams int
}

// acceptSubstreams returns the offer in a request, and confirms it in the reply.
func (c *call) acceptSubstreams() (substreamOffer, error) {
	_, measurable := gaugeOf(c.conn.Conn)()
	if !measurable || !c.r.URL.Query().Has("bundle") {
		return substreamOffer{}, nil
	}
	number, err := c.number("bundle")
	if err != nil {
		return substreamOffer{}, err
	}
	c.w.Header().Set(substreamsHeader, "1")
	substreams, err := c.number("lanes")
	return substreamOffer{bundleKey{c.peer, number}, int(min(substreams, maxSubstreams))}, err
}

// neededSubstreams returns how many substreams a log needs, of whose present frame so many bytes are left; 0 if it has
// enough.
func (ls *logStream) neededSubstreams(left int) int {
	durable, _, err := ls.src.Wait(ls.ctx, -1)
	if err != nil || ls.throttled { // the next wait for the log returns the error
		return 0
	}
	return min(ls.flow.Needs(durable-ls.off+int64(left)), ls.offer.substreams)
}

// considerBundle turns the subscription into a bundle if it needs substreams. That is only possible between two frames.
func (ls *logStream) considerBundle() error {
	mayBegin := ls.bundle == nil && ls.offer.substreams > 1
	if !mayBegin || !ls.flow.MayNeedMore(ls.durable-ls.off) {
		return nil
	}
	putHeader(ls.header[:], ls.empty(flagHeartbeat|flagBundle|ls.history.flag()))
	if err := ls.sendRaw(ls.header[:]); err != nil {
		return err
	}
	ls.bundle = netpath.NewBundleWriter(ls.flow, ls.c.asSubstream(), substreamIdleIntervals*ls.c.s.cfg.HeartbeatInterval, ls.fail)
	ls.askForSubstreams = func(left int) { ls.bundle.Ask(ls.neededSubstreams(left)) }
	ls.c.s.bundles.Store(ls.offer.key, openBundle{ls.bundle, ls.fail})
	return nil
}

// endBundle releases the substreams, if there are any.
func (ls *logStream) endBundle() {
	if ls.bundle != nil {
		ls.c.s.bundles.Delete(ls.offer.key)
		ls.bundle.Close()
	}
}

func (c *call) asSubstream() netpath.Substream {
	return netpath.Substream{Socket: c.conn.socket, Send: c.send}
}

// substream lends the connection to a subscription of the same peer.
func (c *call) substream() error {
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
	stop := context.AfterFunc(c.ctx, func() { b.fail(errSubstreamBroken) })
	defer stop()
	b.Serve(c.asSubstream())
	return nil
}
