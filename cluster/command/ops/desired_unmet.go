package ops

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/model/desired"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// pollsPerJudgment makes the wait for the desired state slower than others, because each of its rounds is a whole
// report.
const pollsPerJudgment = 25

// blockedTimeout is how long AwaitPolicies tolerates an unsatisfied setting that needs a command, because reports lag
// behind changes.
const blockedTimeout = 5 * time.Second

// unmetOf returns the judgments of status about the resources and the voters of a file.
func unmetOf(s *control.Session, file desired.State) (list []status.WishReport) {
	if _, err := s.Tree.Rescan(); err != nil {
		s.Detail("look at the tree: %v", err)
	}
	c := s.Status().InForce()
	var names []string
	for _, r := range file.Resources {
		if len(desired.SizesOf(c.Tree, r.Name)) > 0 {
			names = append(names, string(r.Name))
		} else {
			list = append(list, status.WishReport{Resource: string(r.Name), Key: "size", State: string(setting.NotMet),
				Cause: "the resource does not exist", NeedsCommand: true})
		}
	}
	isInFile := func(w status.WishReport) bool { return w.Resource != "" || file.Voters != nil }
	return append(list, lists.Filter(c.Summary(names).UnmetWishes, isInFile)...)
}

// tellUnmet lists the unsatisfied settings. Those that need a command are warnings.
func (w worker) tellUnmet(list []status.WishReport) {
	for _, sentence := range status.PolicySentences(slices.DeleteFunc(slices.Clone(list), needsCommand)) {
		w.command.Inform("%s", sentence)
	}
	for _, sentence := range status.PolicySentences(lists.Filter(list, needsCommand)) {
		w.command.Warn("%s", sentence)
	}
}

func needsCommand(w status.WishReport) bool { return w.NeedsCommand }

func describePolicies(list []status.WishReport) string {
	return strings.Join(status.PolicySentences(list), "; ")
}

// AwaitPolicies waits until the voters and the resources of an applied cluster.yaml have reached their desired state,
// and returns the unsatisfied settings. It fails early if one of them needs a command. With NoWait it only reports.
func AwaitPolicies(ctx context.Context, s *control.Session, text []byte) (unmet []status.WishReport, err error) {
	file, err := desired.Parse(text)
	if err != nil {
		return nil, err
	}
	if s.NoWait {
		return unmetOf(s, file), nil
	}
	slow := s.For("")
	slow.Env.Poll *= pollsPerJudgment
	if err := s.NeedDaemon(ctx); err != nil {
		return nil, err
	}
	lastHopeful := s.Env.Clock()
	err = slow.Await(ctx, s.Command+" on "+s.Node, "all settings are satisfied", nil, func(*symlinktree.Snapshot) (bool, string) {
		ranBefore := s.DaemonRuns()
		unmet = unmetOf(s, file)
		if !ranBefore || !s.DaemonRuns() || s.Status().TreeFault(s.Node) != "" { // then status judges nothing
			return false, s.Node + " has no current state of the cluster"
		}
		if !slices.ContainsFunc(unmet, needsCommand) {
			lastHopeful = s.Env.Clock()
		}
		return len(unmet) == 0 || s.Env.Clock().Sub(lastHopeful) > blockedTimeout, describePolicies(unmet)
	})
	if timeout, ok := errors.AsType[*refusal.TimeoutError](err); ok {
		timeout.What = "the desired state" // the condition of the wait would contradict the list that follows it
	}
	switch {
	case err != nil:
		return unmet, withHint(err, "marsd goes on; marsadm status shows the causes")
	case len(unmet) > 0:
		return unmet, refusal.New("marsadm status", "%s", describePolicies(lists.Filter(unmet, needsCommand)))
	}
	s.Done("all settings are satisfied")
	return nil, nil
}
