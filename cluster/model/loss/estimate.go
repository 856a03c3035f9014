package loss

import "time"

// Unknown stands for a duration of which no upper limit is known.
const Unknown time.Duration = -1

// Estimate is what a node knows about the writes that a failover loses. status.Context.EstimateLoss makes it. Status,
// the command failover with its limit, and the event log all take their figures from it.
type Estimate struct {
	// Bytes is the lower limit: the log that the old primary has announced, and the successor does not get.
	Bytes int64
	// Announced is an upper limit for the time in which the known loss was written, or Unknown.
	Announced time.Duration
	// Unseen is the time in which the old primary can have written without a report, or Unknown.
	Unseen time.Duration
	// Unwitnessed is set if this node was down or cut off, so that the old primary may have worked normally in that time.
	// Otherwise it has failed at the begin of Unseen, or has lost its own network.
	Unwitnessed bool
	// KeepsFlushed is set if the successor is proven to have each write that a FLUSH has confirmed.
	KeepsFlushed bool
}

// AtMost returns the upper limit for the time in which the lost writes were made, or Unknown. It is 0 if no flushed write
// is lost.
func (e Estimate) AtMost() time.Duration {
	switch {
	case e.KeepsFlushed:
		return 0
	case e.Announced < 0 || e.Unseen < 0:
		return Unknown
	}
	return e.Announced + e.Unseen
}

// Charged returns the time that counts against an RPO limit of the administrator, or Unknown. Unseen counts only if it is
// unwitnessed. Otherwise it is the time that the administrator has taken to react, and no limit would ever be met.
func (e Estimate) Charged() time.Duration {
	if e.Unwitnessed && !e.KeepsFlushed {
		return e.AtMost()
	}
	return e.Announced
}
