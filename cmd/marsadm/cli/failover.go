package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/sys/lists"
)

var (
	optMaxLoss = spanOption(0, time.Second, option{name: "max-loss", value: "SECONDS", strict: true, complete: offer("0", "10s", "1m"),
		help: "RPO limit: refuse if more than this many seconds of writes are known to be lost (no limit)"})
	optAdmitClients = switchOption(option{name: "admit-clients",
		help: "confirm that the NBD clients of the old primary are stopped, and admit their addresses"})
)

func failoverVerbs() []verb {
	return []verb{{
		name: "failover", args: "RES", suggestFor: "takeover take-over promote fail-over switchover handover",
		help: "promote this node with the least data loss, whether or not the old primary is reachable",
		about: "If the old primary is reachable, even through another member, this is a planned handover, or is refused. " +
			"If it has been unreachable for 10 seconds, this node fetches all that the other members have, reports the " +
			"data loss, and is promoted; the others follow it. Make sure that the old primary serves no clients. If all " +
			"replicas were paused, outdated or down, it needs --max-loss or consent (--yes). All named resources are " +
			"checked first. --force overrides a reachable primary; during a resync it reverts to the pre-resync " +
			"snapshot. If writes can be lost, the NBD clients of the old primary are refused; once you have stopped " +
			"them, add --admit-clients. Resources have no common write order. Volumes that this node lacks leave the " +
			"resource; that is refused with --max-loss, and needs --force if a reachable member has them. --from runs " +
			"on any node, and chooses the best copies.",
		example: "marsadm failover r0 --max-loss=10s",
		options: uses(optFromNodes, optMaxLoss, optAdmitClients), noResWith: uses(optFromNodes),
		res: oneRes, json: true, check: checkFailoverWords, run: runFailover,
	}}
}

func checkFailoverWords(s *session, args []string) error {
	if len(args) > 0 && optFromNodes.given(s) {
		return refusal.Usage("%s takes either resources or --from", s.Command)
	}
	if len(args) > 1 {
		return &refusal.UsageError{Reason: fmt.Sprintf("%s: surplus word %q", s.Command, args[1]),
			Hint: "several resources are a comma list: " + strings.Join(args, ",")}
	}
	return nil
}

// runFailover runs the hooks of all resources around one operation, because that checks them together.
func runFailover(ctx context.Context, s *session, args []string) error {
	if optFromNodes.given(s) {
		return failoverFrom(ctx, s)
	}
	list, err := s.resources(ctx, findVerb(s.Command), args[0])
	if err != nil || len(list) == 0 {
		return err
	}
	hooks := func(pointInTime string, resources ...string) error {
		errs := lists.Map(resources, func(res string) error { return s.For(res).Named(s.runHooks(ctx, pointInTime, res, nil)) })
		return refusal.Join(errs)
	}
	var together []string
	if len(list) > 1 {
		together = []string{strings.Join(list, ",")}
	}
	if err := hooks("all-pre", together...); err != nil {
		return err
	}
	if err := hooks("pre", list...); err != nil {
		return err
	}
	o := ops.FailoverOptions{AdmitClients: optAdmitClients.of(s), MaxLoss: optMaxLoss.ifGiven(s)}
	var outcomes []ops.FailoverOutcome
	err = s.operate(ctx, func() (err error) { // a hook can have taken long
		outcomes, err = ops.Failover(ctx, s.Session, list, o)
		return err
	})
	if s.result != nil {
		s.result.Failover = failoverJSON(outcomes)
	}
	if err != nil && args[0] == "all" {
		suggestFrom(s, outcomes, err)
	}
	if err != nil {
		return err
	}
	if err := hooks("post", list...); err != nil {
		return err
	}
	return hooks("all-post", together...)
}

// suggestFrom suggests --from in the hints about resources with a reachable primary, if the primaries of other
// resources are unreachable.
func suggestFrom(s *session, outcomes []ops.FailoverOutcome, err error) {
	c := s.Status()
	silent := lists.Filter(status.Hosts(c.Tree), func(node string) bool {
		return c.Silent(node) && slices.ContainsFunc(outcomes, func(o ops.FailoverOutcome) bool { return o.Old == node })
	})
	for _, one := range refusal.Split(err) {
		refused, ok := errors.AsType[*refusal.Error](one)
		if ok && len(silent) > 0 && !slices.Contains(silent, s.For(refused.Resource).Status().Designated()) {
			refused.Hint = "to fail over only from the unreachable nodes: marsadm failover --from " + strings.Join(silent, ",")
		}
	}
}

// failoverReport is ops.FailoverOutcome as `failover --json` shows it.
type failoverReport struct {
	Resource       string       `json:"resource"`
	OldPrimary     string       `json:"old_primary"`
	Method         rules.Method `json:"method"`
	Done           bool         `json:"done"`
	FlushBlocks    bool         `json:"flush_blocks"`
	LostBytes      int64        `json:"lost_bytes"`
	LostSeconds    *float64     `json:"lost_seconds"`
	Silence        float64      `json:"silence_seconds"`
	Unknown        []string     `json:"unknown"`
	KeepsConfirmed bool         `json:"keeps_confirmed"`
	LostVolumes    []string     `json:"lost_volumes,omitempty"`
	KeptStateAge   float64      `json:"kept_state_age_seconds,omitempty"`
}

func failoverJSON(outcomes []ops.FailoverOutcome) (list []failoverReport) {
	for _, o := range outcomes {
		report := failoverReport{
			Resource: string(o.Res), OldPrimary: o.Old, Method: o.Method, Done: o.Done, FlushBlocks: o.FlushBlocks,
			LostBytes: o.Lost, LostSeconds: lostSeconds(o.Failover), LostVolumes: rules.VolumeNames(o.Lacks),
			Silence: o.Silence.Seconds(), Unknown: append([]string{}, o.Unknown...), KeepsConfirmed: o.KeepsConfirmed,
		}
		if o.PreResync != nil {
			report.KeptStateAge = o.PreResync.Age.Seconds()
		}
		list = append(list, report)
	}
	return list
}

// lostSeconds returns the time of the writes that a failover loses; nil if it is unknown.
func lostSeconds(f rules.Failover) *float64 {
	if f.KnownLostTime() < 0 {
		return nil
	}
	return new(f.LostTime.Seconds())
}
