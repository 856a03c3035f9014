package failover

import (
	"fmt"
	"strconv"

	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Fenced is what a primary that cannot write its tree publishes instead of a demotion. The zero value is no fence.
type Fenced struct {
	Order symlinktree.Stamp // of the link primary that has designated another member
	End   logfile.Position  // of its durable log; zero: unknown
}

// Message returns the message of host for the key message.KeyFenced.
func (f Fenced) Message(r symlinktree.Resource, host string) message.Message {
	if f.Order == 0 {
		return message.Message{}
	}
	reason := message.Fenced.With(message.Order, strconv.FormatInt(int64(f.Order), 10))
	if !f.End.Log.IsZero() {
		reason = reason.With(message.End, f.End.String())
	}
	return message.Message{Reason: reason,
		Text: fmt.Sprintf("%s has lost the primary role of %s while it could not write its tree, and its device gives errors; close it", host, r)}
}

// FenceOf returns the fence of a host that cannot write its tree. After the repair its other links count again.
func FenceOf(t schema.Reader, r symlinktree.Resource, host string) Fenced {
	if !CanFence(t, host) {
		return Fenced{}
	}
	reason := message.Of(r, host).Get(t, message.KeyFenced).Reason
	order, _ := strconv.ParseInt(reason.Arg(message.Order), 10, 64)
	end, _ := logfile.ParsePosition(reason.Arg(message.End))
	return Fenced{symlinktree.Stamp(order), end}
}

// CanFence reports whether host cannot write its tree, and runs a release that fences its devices then.
func CanFence(t schema.Reader, host string) bool {
	return message.OfNode(host).Get(t, message.KeyTree).Reason.Arg(message.Fences) != ""
}
