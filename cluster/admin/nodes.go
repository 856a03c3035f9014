package admin

import (
	"context"
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
)

// NodeOptions are the options of FailoverFrom, Drain and Failback. Timeout is for all resources together.
type NodeOptions struct {
	Options
	Live         bool           // for Drain and Failback, as in PrimaryOptions
	MaxPause     time.Duration  // for Drain and Failback, as in PrimaryOptions
	MaxLoss      *time.Duration // for FailoverFrom, as in FailoverOptions
	AdmitClients bool           // for FailoverFrom, as in FailoverOptions
}

// NodeResult is the result of an operation on nodes. It is also valid with an error.
type NodeResult struct {
	Result
	Nodes     []string
	Resources []NodeReport // those that the operation changes, or that are in its way
}

// NodeReport is the result for one resource. The fields about the loss are those of FailoverReport; for a Failback they
// describe the discarded writes.
type NodeReport struct {
	Resource       string
	From, Target   string // Target is empty if the primary stays
	Method         Method // empty if the loss is not known
	Done           bool   // the primary role has moved, and the replicas have rejoined; Err can still forbid to stop a node
	Rejoined       []string
	LostBytes      int64
	LostTime       time.Duration
	LostVolumes    []string
	Unknown        []string
	KeepsConfirmed bool
	Err            error
}

// FailoverFrom fails over all resources whose primary is one of the unreachable nodes, each with the least loss. nodes
// is a comma list of names, or of labels of pools such as site=east. Not even Force bypasses a primary that answers.
//
// Like Drain and Failback, it runs on any node, spreads the primary roles over the best copies, and continues after the
// failure of a resource. A repetition does the rest.
func (c *Client) FailoverFrom(ctx context.Context, nodes string, o NodeOptions) (NodeResult, error) {
	return c.onNodes(ctx, "failover --from", nodes, o, (*ops.NodeRun).Failover)
}

// Drain hands over all primary roles of nodes, and returns an error unless they may be switched off. Until Failback,
// also after an error, they get no new replica, and their copies are not replaced.
//
// Without Yes, a desired archive that would stall gives CodeIncomplete.
func (c *Client) Drain(ctx context.Context, nodes string, o NodeOptions) (NodeResult, error) {
	return c.onNodes(ctx, "drain", nodes, o, (*ops.NodeRun).Drain)
}

// Failback cancels the drain of nodes, rejoins their replicas that cannot follow the primary, and returns the primary
// roles that a failover or a drain has taken from them. Only Force discards the writes that a failover has lost; marsd
// saves them first.
func (c *Client) Failback(ctx context.Context, nodes string, o NodeOptions) (NodeResult, error) {
	return c.onNodes(ctx, "failback", nodes, o, (*ops.NodeRun).Failback)
}

// PassRole hands the primary role over to the one of the targets that Drain would choose, if this node is primary. It
// is for a cluster manager that decides by itself which nodes stay, so it does not drain the node, and no Failback
// becomes due. After a failure it tries the next target. Each gets an equal share of Timeout, or of the time that ctx
// has left if that is less.
func (c *Client) PassRole(ctx context.Context, res string, targets []string, o NodeOptions) (Result, error) {
	return c.onResource(ctx, "drain", res, rules.Access{}, o.Options, func(ctx context.Context, s *control.Session) error {
		return ops.ForgetHome(s, ops.PassRole(ctx, s, targets, ops.NodeOptions{Live: o.Live, MaxPause: o.MaxPause}))
	})
}

func (c *Client) onNodes(ctx context.Context, command, nodes string, o NodeOptions, do func(*ops.NodeRun, context.Context) error) (
	result NodeResult, err error,
) {
	name, _, _ := strings.Cut(command, " ")
	title := command + " " + nodes
	result.Result, err = c.onCluster(ctx, name, rules.Access{}, o.Options, func(ctx context.Context, s *control.Session) error {
		run, err := ops.BeginNodeRun(ctx, s, title, nodes, ops.NodeOptions{Live: o.Live, MaxPause: o.MaxPause,
			FailoverOptions: ops.FailoverOptions{MaxLoss: o.MaxLoss, AdmitClients: o.AdmitClients}})
		if err != nil {
			return err
		}
		err = do(run, ctx)
		result.Nodes = run.Nodes
		for _, x := range run.Rows {
			result.Resources = append(result.Resources, NodeReport{
				Resource: string(x.Res), From: x.Old, Target: x.Target, Method: Method(x.Method), Done: x.Done, Rejoined: x.Rejoin,
				LostBytes: x.Lost, LostTime: x.KnownLostTime(), LostVolumes: rules.VolumeNames(x.Lacks), Unknown: x.Unknown,
				KeepsConfirmed: x.KeepsConfirmed, Err: publicError(x.Err),
			})
		}
		return err
	})
	return result, refusal.Titled(err, title)
}
