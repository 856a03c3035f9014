// Package diskstate tells whether the disk of a replica fails. marsd publishes that, and reports, rules and platforms
// read it only here. A disk that is slow, or has single bad sectors, has no such state.
package diskstate

import (
	"fmt"
	"strconv"
	"syscall"
	"time"

	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// Kind is the way in which a disk fails; "": it works. Programs see these values.
type Kind string

// The kinds.
const (
	Failing Kind = "failing" // it returns errors
	Full    Kind = "full"    // its file system or thin pool has no space
	Hanging Kind = "hanging" // it has not answered within the deadline
)

// State is that of the disks of one replica.
type State struct {
	Kind  Kind
	Since symlinktree.Stamp
	// Lasting is set when marsd goes on without the disk. Before that the error can be a short one.
	Lasting bool
}

// Of returns the state of the disk of host.
func Of(t schema.Reader, r symlinktree.Resource, host string) State {
	if m := message.Of(r, host).Get(t, message.KeyDiskState); m.Reason.Code == message.DiskDown {
		return State{Kind(m.Reason.Arg(message.Kind)), m.Lamport, true}
	}
	switch errno := schema.DiskError.Of(r, host).Read(t); errno.V {
	case 0:
		return State{}
	case -int64(syscall.ENOSPC):
		return State{Kind: Full, Since: errno.Stamp}
	default:
		return State{Kind: Failing, Since: errno.Stamp}
	}
}

// Message returns the message for message.KeyDiskState.
func (k Kind) Message(r symlinktree.Resource, host string) message.Message {
	return message.Message{Text: fmt.Sprintf("the disk of %s on %s is %s, and new writes are only in the log", r, host, k),
		Reason: message.DiskDown.With(message.Kind, string(k))}
}

// Unlimited is the time for which a space lasts that does not shrink.
const Unlimited = -time.Second

// Reserve tells how long a primary can take writes without its disk, at the present rate.
type Reserve struct{ Log, Index time.Duration }

// Least returns the time until writes fail, or Unlimited.
func (x Reserve) Least() time.Duration {
	if x.Log == Unlimited || x.Index == Unlimited {
		return max(x.Log, x.Index)
	}
	return min(x.Log, x.Index)
}

func (x Reserve) String() string {
	lasts := func(d time.Duration) string {
		if d == Unlimited {
			return "does not run out"
		}
		return "lasts " + wording.RoughSpan(d.Seconds())
	}
	return "the log space " + lasts(x.Log) + " and the index " + lasts(x.Index) + " at the present rate"
}

// Message returns the message for message.KeyDiskReserve.
func (x Reserve) Message() message.Message {
	seconds := func(d time.Duration) string { return strconv.FormatInt(int64(d/time.Second), 10) }
	return message.Message{Text: x.String(),
		Reason: message.DiskReserve.With(message.Log, seconds(x.Log)).With(message.Index, seconds(x.Index))}
}

// ReserveOf returns the reserve of host, if it is a primary without its disk.
func ReserveOf(t schema.Reader, r symlinktree.Resource, host string) (x Reserve, known bool) {
	reason := message.Of(r, host).Get(t, message.KeyDiskReserve).Reason
	log, logErr := time.ParseDuration(reason.Arg(message.Log) + "s")
	index, err := time.ParseDuration(reason.Arg(message.Index) + "s")
	return Reserve{log, index}, logErr == nil && err == nil
}
