package finding

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/internal/model/auto"
	"mars/cluster/internal/model/wording"
	"mars/internal/format/schema"
)

// FailoverReport tells what would happen if the primary failed now.
type FailoverReport struct {
	Switch    string            `json:"switch"` // on, pause or off
	Ready     bool              `json:"ready"`  // one of Standbys would take over
	Obstacle  string            `json:"obstacle"`
	Holder    string            `json:"holder"` // of the role; empty if it has none
	Fenced    bool              `json:"fenced"`
	Standbys  []string          `json:"standbys"`
	Excluded  map[string]string `json:"excluded"` // why each other member is no standby
	After     float64           `json:"after_seconds"`
	MaxLoss   float64           `json:"max_loss_seconds"` // 0 in mode sync
	Takeovers []TakeoverReport  `json:"takeovers"`        // the last automatic ones, oldest first
}

// AutoFailover returns nil for a resource without automatic failover.
func AutoFailover(v *View, members []string) *FailoverReport {
	set := schema.AutoFailover.Of(v.Res).Get(v.Tree)
	record := auto.Record(v.Tree, v.Res, members)
	if !set.Enabled() && !record.Active() {
		return nil
	}
	limits := auto.Limits(v.Tree, v.Res)
	r := &FailoverReport{Switch: string(cmp.Or(set.Switch, schema.FailoverOff)), Standbys: []string{}, Excluded: map[string]string{},
		Takeovers: takeovers(v, record, members)}
	if record.HeldBy(record.Holder) {
		r.Holder, limits = record.Holder, record.Limits
		r.Fenced = !v.Silent(r.Holder) && schema.FailoverState.Of(v.Res, r.Holder).Get(v.Tree).Fenced
		r.addMembers(v, record, members)
	}
	r.After = limits.After.Seconds()
	r.MaxLoss = limits.MaxLoss.Seconds()
	r.Obstacle = r.obstacle(v, set, members)
	r.Ready = r.Obstacle == ""
	return r
}

func (r *FailoverReport) addMembers(v *View, record schema.RoleRecord, members []string) {
	for _, m := range members {
		switch why := auto.WhyNoStandby(v.Tree, v.Res, record, m); {
		case m == r.Holder:
		case v.Silent(m):
			r.Excluded[m] = "it does not answer"
		case why != "":
			r.Excluded[m] = why
		case schema.FailoverState.Of(v.Res, m).Get(v.Tree).NoQuorum:
			r.Excluded[m] = "the voters do not answer it"
		default:
			r.Standbys = append(r.Standbys, m)
		}
	}
}

// obstacle returns why no standby would take over; "" if one would.
func (r *FailoverReport) obstacle(v *View, set schema.FailoverSettings, members []string) string {
	switch q := auto.QuorumOf(v.Tree, v.Silent); {
	case v.Silent(v.Node):
		return "marsd does not run on " + v.Node + ", so the state is unknown"
	case len(q.Voters) == 0:
		return "the cluster has no voters"
	case !q.Exists:
		return v.Node + " sees no quorum of the voters"
	case !set.Enabled():
		return "automatic failover is being turned off"
	case r.Holder == "" || v.Designated() == "":
		return "no member has the role"
	case len(r.Standbys) == 0:
		return "there is no standby (" + r.exclusions(members) + ")"
	case set.Switch == schema.FailoverPause:
		return "automatic failover is paused"
	case !survives(q, r.Holder):
		return "without " + r.Holder + " the voters have no majority; missing: " + wording.List(q.Missing)
	}
	return ""
}

// survives reports whether the voters keep their majority without a node.
func survives(q auto.Quorum, node string) bool {
	left := slices.DeleteFunc(slices.Clone(q.Voters), func(v string) bool { return v == node || slices.Contains(q.Missing, v) })
	return len(left) > len(q.Voters)/2
}

func (r *FailoverReport) exclusions(members []string) string {
	var list []string
	for _, m := range members {
		if why := r.Excluded[m]; why != "" {
			list = append(list, m+": "+why)
		}
	}
	return cmp.Or(strings.Join(list, "; "), "the resource has no other member")
}

// String answers whether the resource would fail over now.
func (r *FailoverReport) String() string {
	if !r.Ready {
		return "would not fail over: " + r.Obstacle
	}
	return fmt.Sprintf("would fail over to %s after %g s, and lose %s", strings.Join(r.Standbys, " or "), r.After, lossText(r.MaxLoss))
}

func lossText(bound float64) string {
	if bound == 0 {
		return "no flushed write"
	}
	return fmt.Sprintf("the writes of at most %g s", bound)
}

// recentTakeover is how long the last takeover is shown without saved writes.
const recentTakeover = 24 * time.Hour

// Notable returns the last takeover if it is recent, and each one whose lost writes are still saved.
func (r *FailoverReport) Notable() (list []TakeoverReport) {
	for i, t := range r.Takeovers {
		if len(t.Saved) > 0 || (i == len(r.Takeovers)-1 && t.Age < recentTakeover.Seconds()) {
			list = append(list, t)
		}
	}
	return list
}
