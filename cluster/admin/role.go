package admin

import (
	"context"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
)

// PrimaryOptions are the options of Primary.
type PrimaryOptions struct {
	Options
	IgnoreSync bool // hand over although the full resync of another member would start again
	// Live hands over while the device is open. Requests pause for about MaxPause at most; 0: two seconds.
	Live     bool
	MaxPause time.Duration
}

// Primary hands the primary role over to this node without a loss. The old primary has to answer, and without Live its
// device must be closed.
//
// With Force, which needs ActivityFetch paused, this node is promoted at once with the logs that it has. Failover loses
// less.
func (c *Client) Primary(ctx context.Context, res string, o PrimaryOptions) (Result, error) {
	return c.onResource(ctx, "primary", res, rules.Access{}, o.Options, func(ctx context.Context, s *control.Session) error {
		return ops.Promote(ctx, s, ops.PromoteOptions{IgnoreSync: o.IgnoreSync, Live: o.Live, MaxPause: o.MaxPause})
	})
}

// Secondary demotes this node, so that the resource has no primary. On a secondary it does nothing.
func (c *Client) Secondary(ctx context.Context, res string, o Options) (Result, error) {
	return c.onResource(ctx, "secondary", res, rules.Access{}, o, ops.Secondary)
}

// AdmitClients makes all members forget the NBD clients that are not connected now. After a rollback, or a forced
// failover that may have lost writes, the primary refuses the clients that had the device open. Stop them first: one
// that still runs would read older data. A process on a socket stays refused until it ends.
func (c *Client) AdmitClients(ctx context.Context, res string, o Options) (Result, error) {
	return c.onResource(ctx, "admit-clients", res, rules.Access{}, o, ops.AdmitClients)
}

// FailoverOptions are the options of Failover. Force bypasses a primary that answers, and writes or volumes that
// another member has but cannot send. Timeout is for all resources together.
type FailoverOptions struct {
	Options
	// MaxLoss is the RPO limit. It refuses a forced failover whose LostTime is longer, or unknown. Zero allows no known
	// loss, and nil any. It also refuses if marsd did not run on this node during all of a Silence that is longer, and
	// if this node lacks a volume.
	MaxLoss *time.Duration
	// IgnoreSync has no effect: no full resync of another member blocks a failover.
	IgnoreSync bool
	// AdmitClients makes a forced failover include Client.AdmitClients. The caller has stopped the clients of the old
	// primary.
	AdmitClients bool
}

// FailoverResult is the result of Failover. It is also valid with an error.
type FailoverResult struct {
	Result
	Resources []FailoverReport
}

// Method is the way in which a failover moves the primary role.
type Method string

// The methods of a failover.
const (
	MethodNone     Method = "none"     // this node is primary already
	MethodHandover Method = "handover" // the old primary is demoted, and no write is lost
	MethodTakeover Method = "takeover" // the old primary takes no part
)

// FailoverReport tells how the primary role of one resource moves, and what that loses.
type FailoverReport struct {
	Resource    string
	OldPrimary  string // empty if none is known
	Method      Method // empty if the failover was refused before it had a plan; then the loss is not known
	Done        bool   // this node is primary now
	FlushBlocks bool   // too few members are left for the sync mode, so no FLUSH is answered: see SetSyncMode

	// LostBytes is the length of the log that the old primary is known to have written, and that this node does not get.
	LostBytes int64
	// LostTime is an upper limit for the time in which the lost writes were made. It is negative if that is not known,
	// as for writes in emergency mode, which are in no log.
	LostTime time.Duration
	// LostVolumes names the volumes of which this node has no consistent copy. They leave the resource.
	LostVolumes []string
	// Silence is the time since the last contact with an unreachable old primary. What it has written since is not
	// known.
	Silence time.Duration
	// Unknown describes, for people, the writes that may exist beside the known loss.
	Unknown []string
	// KeepsConfirmed is set if the sync mode guarantees that a forced failover loses no write that a FLUSH has
	// confirmed.
	KeepsConfirmed bool
	// KeptStateAge is the age of the last write in the pre-resync snapshot, if this node is promoted from that
	// snapshot; else 0. That needs Force.
	KeptStateAge time.Duration
}

// Failover makes this node primary of the resources, with the least loss.
//
// If the old primary answers, directly or through another member, the primary role is handed over as by Primary. If it
// has been unreachable for ten seconds, this node first fetches all that the other members have, and is then promoted.
// The caller has to make sure that an unreachable primary does not serve clients any more, or accept a split brain.
//
// No role changes before all resources are checked. A replica on a branch that has lost an earlier failover is refused.
// If no answering member has followed the primary up to its failure, it needs MaxLoss or Yes.
// A dry run waits until it knows which members answer.
func (c *Client) Failover(ctx context.Context, resources []string, o FailoverOptions) (result FailoverResult, err error) {
	var a rules.Access
	result.Result, err = c.onCluster(ctx, "failover", a, o.Options, func(ctx context.Context, s *control.Session) error {
		list, err := s.Resources(ctx, a, resources)
		if err != nil {
			return err
		}
		outcomes, err := ops.Failover(ctx, s, list, ops.FailoverOptions{MaxLoss: o.MaxLoss, AdmitClients: o.AdmitClients})
		for _, x := range outcomes {
			var age time.Duration
			if x.PreResync != nil {
				age = x.PreResync.Age
			}
			result.Resources = append(result.Resources, FailoverReport{
				Resource: string(x.Res), OldPrimary: x.Old, Method: Method(x.Method), Done: x.Done, FlushBlocks: x.FlushBlocks,
				LostBytes: x.Lost, LostTime: x.KnownLostTime(), LostVolumes: rules.VolumeNames(x.Lacks),
				Silence: x.Silence, Unknown: x.Unknown, KeepsConfirmed: x.KeepsConfirmed, KeptStateAge: age,
			})
		}
		return err
	})
	return result, err
}
