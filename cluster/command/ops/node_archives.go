package ops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// maxNamed is how many resources a message about archives names.
const maxNamed = 5

// maxReliefWait is the longest wait for first images, which can take days.
const maxReliefWait = 5 * time.Minute

// reliefTimeout leaves at least half of the remaining time to the other steps of a drain.
func reliefTimeout(ctx context.Context, timeout time.Duration) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		timeout = time.Until(end)
	}
	return min(timeout/2, maxReliefWait)
}

// relieveArchives waits for a while until other members have taken on the archives that the desired state puts on the
// nodes. An archive that stalls then needs consent.
func (r *NodeRun) relieveArchives(ctx context.Context) error {
	if slices.ContainsFunc(r.Rows, func(row NodeRow) bool { return row.Err != nil }) {
		return nil // the nodes have to stay anyway
	}
	wanted, typed := r.archives()
	if len(typed) > 0 {
		r.s.Warn("the archive of %s is not in the desired state, so it stalls while its member is off", wording.Names(typed, maxNamed))
	}
	limited, cancel := r.s.Within(ctx, reliefTimeout(ctx, r.s.Timeout))
	defer cancel()
	gone := lists.Filter(symlinktree.Hosts(r.s.Tree), func(node string) bool {
		return slices.Contains(r.Nodes, node) || failover.Drained(r.s.Tree, node)
	})
	began := r.s.Env.Clock()
	var stopping, pausing []string
	var cause, pauseCause string
	for _, res := range wanted {
		j, err := awaitArchiveRelief(limited, r.s.For(res), gone, began)
		if err != nil && refusal.CodeOf(err) != refusal.Timeout {
			return err
		}
		switch pause := rules.ReadPolicies(r.s.For(res).Status()).PauseCause(); {
		case j.State == setting.NotMet && pause != "":
			pausing = append(pausing, res)
			pauseCause = pause
		case j.State == setting.NotMet || (j.State == setting.OnItsWay && !r.s.DryRun):
			stopping = append(stopping, res)
			cause = j.Cause
		}
	}
	var warnings []string
	if len(pausing) > 0 {
		warnings = append(warnings, wording.Names(pausing, maxNamed)+": "+pauseCause)
	}
	if len(stopping) > 0 {
		warnings = append(warnings, fmt.Sprintf("the archive of %s does not continue on another member yet: %s", wording.Names(stopping, maxNamed), cause))
	}
	if len(warnings) > 0 {
		return r.s.RequireConsent(control.Hazard{Effects: warnings, Question: "Go on, although the archive stalls?",
			Remedy: "the primary roles have moved. Remove the cause, and repeat the command", Code: refusal.Incomplete})
	}
	if len(wanted) > 0 {
		r.s.Done("the archive of %s continues on another member. After the failback both write it; marsadm why tells how to stop one",
			wording.Names(wanted, maxNamed))
	}
	return nil
}

// archives returns the resources whose archive one of the nodes writes, within and outside of the desired state.
func (r *NodeRun) archives() (wanted, typed []string) {
	for _, res := range rules.Known(r.s.Tree) {
		s := r.s.For(res)
		writes := func(node string) bool { return schema.Archived.Of(s.Res, node).Get(s.Tree).Keep > 0 }
		if writesByPolicy(s, r.Nodes...) {
			wanted = append(wanted, res)
		} else if slices.ContainsFunc(r.Nodes, writes) {
			typed = append(typed, res)
		}
	}
	return wanted, typed
}
