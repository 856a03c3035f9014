package repair

import (
	"context"
	"errors"
	"io/fs"
	"math"

	"mars/transport"
)

// Purpose is what the data is read for. It decides which members may supply it, and how long a read waits for them.
type Purpose int

const (
	// ForReadRepair replaces data that the disk or a log of this node cannot deliver. A client can be waiting for it.
	ForReadRepair Purpose = iota
	// ForResync replaces data that the primary cannot read for a resync of this node.
	ForResync
	// ForNeighbour saves WAN bandwidth in a resync. The digests of the primary prove the answer.
	ForNeighbour
	// ForScrubRepair gets the copies that a scrub has compared, for the primary that repairs them.
	ForScrubRepair
)

// policy is how a Reader serves a Purpose.
type policy struct {
	// refuse selects the members that Read asks. Purposes without it have only ReadFrom.
	refuse refusal
	// request asks a member once.
	request func(r *Reader, ctx context.Context, peer *transport.Peer, q Request) (Answer, error)

	// urgent lets Read ask the next member while one is still silent, and ask again those that are expected back.
	urgent bool
	// mayPass selects the errors after which the same member is asked again, for Config.Timeout.
	mayPass func(error) bool
	// cancels ends a request that is still under way after Config.Timeout.
	cancels bool
	// exclusion is for how long ReadFrom refuses a member that has failed, in multiples of Config.Timeout.
	exclusion float64
}

var policies = [...]policy{
	ForReadRepair:  {refuse: refuseForReadRepair, request: (*Reader).readWithLineage, urgent: true},
	ForResync:      {refuse: refuseForResync, request: (*Reader).readSince},
	ForNeighbour:   {request: (*Reader).readUnchecked, mayPass: isBusyOrUninformed, cancels: true, exclusion: 6},
	ForScrubRepair: {request: (*Reader).readOwnHistory, mayPass: func(error) bool { return true }, exclusion: math.Inf(1)},
}

func isBusy(err error) bool { return errors.Is(err, transport.ErrBusy) }

// isBusyOrUninformed also accepts the refusal of a member that does not know yet that this node has joined.
func isBusyOrUninformed(err error) bool { return isBusy(err) || errors.Is(err, fs.ErrPermission) }

// isTemporary reports whether a request has failed at the network, or at a marsd that starts or stops.
func isTemporary(err error) bool {
	ofNetwork := errors.As(err, new(*transport.Error)) && !errors.As(err, new(*transport.RemoteError))
	return ofNetwork || isBusy(err) || errors.Is(err, transport.ErrClosing)
}
