package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/format/input"
	"mars/internal/sys/lists"
)

var optFromNodes = textOption(option{name: "from", value: "NODES", nonEmpty: true, strict: true, complete: hostNames,
	help: "instead of RES: all resources that these unreachable nodes were serving, as a,b or site=east"})

func nodeVerbs() []verb {
	return []verb{{
		name: "drain", args: "NODES", suggestFor: "cordon standby",
		help: "hand over all primary roles of nodes; exit code 0 means that you can switch them off",
		about: "Runs on any node. NODES is a,b or a label of pools, such as site=east. The command fails while a device is " +
			"in use on these nodes (even after --live), while they have the only healthy copy, or while a sync mode or " +
			"the quorum needs them. It waits until other members write the archives that the desired state requires, " +
			"and exits with 5 if one would stall, unless you consent (--yes). Until failback, drained nodes get no new " +
			"replica, and their copies are not replaced.",
		example: "marsadm drain hosta",
		options: uses(optLive, optMaxPause), complete: hostNames,
		min: 1, max: 1, json: true, check: checkMaxPause, run: drain,
	}, {
		name: "failback", args: "NODES", suggestFor: "uncordon undrain fail-back",
		help: "undo a drain or failover: rejoin the replicas of nodes, and move their primary roles back",
		about: "Runs on any node. It moves back the primary roles that drain or a failover has moved, unless marsadm " +
			"primary has placed them since. It resyncs only replicas that cannot follow the primary. If they have " +
			"writes that were lost in a failover, the command needs --force, and marsd saves these writes first.",
		example: "marsadm failback site=east",
		options: uses(optLive, optMaxPause), complete: hostNames,
		min: 1, max: 1, json: true, check: checkMaxPause, run: failback,
	}}
}

func (s *session) nodeOptions() ops.NodeOptions {
	return ops.NodeOptions{Live: optLive.of(s), MaxPause: optMaxPause.of(s)}
}

// onNodes runs a command for all resources of some nodes. The result is empty if the command was refused as a whole.
func (s *session) onNodes(ctx context.Context, command, nodes string, o ops.NodeOptions, do func(*ops.NodeRun, context.Context) error) (
	*ops.NodeRun, error,
) {
	title := command + " " + nodes
	own := *s.Session // the run adapts its intervals
	run, err := ops.BeginNodeRun(ctx, &own, title, nodes, o)
	if err == nil {
		err = do(run, ctx)
	} else {
		run = new(ops.NodeRun)
	}
	return run, refusal.Titled(s.Named(err), title)
}

func failoverFrom(ctx context.Context, s *session) error {
	o := ops.NodeOptions{MaxLoss: optMaxLoss.ifGiven(s), AdmitClients: optAdmitClients.of(s)}
	result, err := s.onNodes(ctx, "failover --from", optFromNodes.of(s), o, (*ops.NodeRun).Failover)
	err = s.printRoles(result, err)
	if slices.ContainsFunc(result.Rows, func(r ops.NodeRow) bool { return len(r.Unknown) > 0 && !r.KeepsConfirmed }) {
		s.Inform("LOSS is the known part: the last writes of an unreachable node can be unknown")
	}
	if err == nil && s.DryRun && len(result.Rows) == 0 {
		s.Inform("no resource is primary on %s", strings.Join(result.Nodes, ", "))
	} else if err == nil {
		s.Done("no primary role is left on %s; after the repair: marsadm failback %s",
			strings.Join(result.Nodes, ", "), input.ShellWord(optFromNodes.of(s)))
	}
	return err
}

func drain(ctx context.Context, s *session, args []string) error {
	result, err := s.onNodes(ctx, "drain", args[0], s.nodeOptions(), (*ops.NodeRun).Drain)
	if err = s.printRoles(result, err); err == nil {
		s.Done("%s may be switched off; afterwards: marsadm failback %s", strings.Join(result.Nodes, ", "), input.ShellWord(args[0]))
	} else if result.Nodes != nil {
		s.Done("do not switch %s off yet; marsadm failback %s cancels the drain", strings.Join(result.Nodes, ", "), input.ShellWord(args[0]))
	}
	return err
}

func failback(ctx context.Context, s *session, args []string) error {
	result, err := s.onNodes(ctx, "failback", args[0], s.nodeOptions(), (*ops.NodeRun).Failback)
	err = s.printRoles(result, err)
	if slices.ContainsFunc(result.Rows, func(r ops.NodeRow) bool { return r.Done && r.Lost > 0 }) {
		s.Inform("each node has saved its lost writes as resource-*/discarded-log-* in its tree")
	}
	if err == nil {
		s.Done("the failback of %s is complete", strings.Join(result.Nodes, ", "))
	}
	return err
}

// roleReport is ops.NodeRow as --json shows it.
type roleReport struct {
	Resource       string       `json:"resource"`
	From           string       `json:"from"`
	Target         string       `json:"target"`
	Method         rules.Method `json:"method"`
	Done           bool         `json:"done"`
	Rejoined       []string     `json:"rejoined,omitempty"`
	LostBytes      int64        `json:"lost_bytes"`
	LostSeconds    *float64     `json:"lost_seconds"`
	LostVolumes    []string     `json:"lost_volumes,omitempty"`
	Unknown        []string     `json:"unknown,omitempty"`
	KeepsConfirmed bool         `json:"keeps_confirmed"`
	Result         string       `json:"result"`
}

// printRoles prints the result table of drain, failover --from or failback. The table shows every reason, so printRoles
// returns only the first error of each code, for its hint.
func (s *session) printRoles(result *ops.NodeRun, err error) error {
	t := table{page: s.newPage(true), head: []string{"RESOURCE", "FROM", "TARGET", "LOSS", "RESULT"}}
	for _, r := range result.Rows {
		e := roleReport{
			Resource: string(r.Res), From: r.Old, Target: r.Target, Method: r.Method, Done: r.Done, Rejoined: r.Rejoin,
			LostBytes: r.Lost, LostSeconds: lostSeconds(r.Failover), LostVolumes: rules.VolumeNames(r.Lacks), Unknown: r.Unknown,
			KeepsConfirmed: r.KeepsConfirmed, Result: resultCell(r).text,
		}
		s.record(func(d *resultDocument) { d.Roles = append(d.Roles, e) })
		t.add(cell{e.Resource, ""}, cell{cmp.Or(r.Old, "-"), ""}, cell{cmp.Or(r.Target, "-"), ""}, lossCell(r), resultCell(r))
	}
	if s.opt.json || len(t.rows) == 0 {
		return err
	}
	t.write()
	s.out.writeColoured(t.page.b.String())
	count := map[refusal.Code]int{}
	return refusal.Join(lists.Filter(refusal.Split(err), func(e error) bool {
		if refusal.ResourceOf(e) == "" {
			return true
		}
		count[refusal.CodeOf(e)]++
		return count[refusal.CodeOf(e)] == 1
	}))
}

func lossCell(r ops.NodeRow) cell {
	switch {
	case r.Method == "":
		return cell{"-", ""}
	case len(r.Lacks) > 0:
		return cell{"volume " + strings.Join(rules.VolumeNames(r.Lacks), ","), red}
	case r.LostTime < 0 && (r.Lost == 0 || r.Method == rules.Promotion):
		return cell{size(r.Lost) + " or more", red}
	case r.LostTime > 0:
		return cell{size(r.Lost) + ", " + span(max(0.1, r.LostTime.Seconds())), yellow}
	case r.Lost > 0:
		return cell{size(r.Lost), yellow}
	case r.Estimate().Charged() != 0: // the target was away, so it does not know of the last writes
		return cell{"unknown", red}
	}
	return cell{"none", ""}
}

func resultCell(r ops.NodeRow) cell {
	text := "planned"
	if r.Done {
		text = "done"
	}
	if r.Err == nil {
		if len(r.Rejoin) > 0 {
			text += ", with a rejoin of " + strings.Join(r.Rejoin, ", ")
		}
		return cell{text, green}
	}
	reason := r.Err.Error()
	if refused, ok := errors.AsType[*refusal.Error](r.Err); ok {
		reason = refused.Reason
	} else if late, ok := errors.AsType[*refusal.TimeoutError](r.Err); ok {
		reason = "not reached in time: " + late.What
	}
	if r.Done {
		return cell{"done, but " + reason, yellow}
	}
	return cell{"failed: " + reason, red}
}
