package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/loss"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// down returns the incident of the nodes that do not answer; nil until that has caused a problem.
func (x incidentFinder) down() *Incident {
	nodes := lists.Map(lists.Filter(x.Nodes, x.isDown), func(n NodeSummary) string { return n.Host })
	if len(nodes) == 0 {
		return nil
	}
	roles := x.lostRoles(nodes)
	in := x.newIncident("down", nodes, func(p Problem) bool {
		switch {
		case x.lacksOnly(p, nodes):
			return true
		case slices.Contains(nodes, p.SilentNode) && !blocksApplication.Has(p.Condition):
			return true
		case p.Condition == CondNoLivingCopy.Name:
			return p.within(roles.stranded)
		case p.Condition == condRetentionUnmet.Name, p.Condition == condArchiveUnmet.Name:
			return p.within(roles.manual)
		}
		return false
	})
	if len(in.problems) == 0 {
		return nil
	}
	silence := slices.Max(lists.Map(nodes, x.c.Silence))
	whose := roles.whosePrimary(nodes)
	in.Text = whose + x.nodesText(nodes, " has", " have") + " been unreachable for " + wording.AgeText(silence.Seconds())
	if !slices.ContainsFunc(nodes, func(h string) bool { return !x.c.Contact(h).Ended }) {
		in.Text = "marsd is stopped on " + whose + x.nodesText(nodes, "", "")
	}
	first := x.c.checkConnection(x.c.Node, nodes[0])
	in.Command = first.command
	in.on = first.commandHost
	if in.on != x.c.Node {
		in.on = strings.Join(lists.Filter(nodes, func(h string) bool { return x.c.checkConnection(x.c.Node, h).command == in.Command }), ", ")
	}
	if len(roles.down) == 0 {
		in.Effect = x.effectWithoutRoles(in)
		return in
	}
	in.Down = roles.down
	in.Text = subject(roles.down, " is", " are") + " down: " + in.Text
	in.Level = max(severityOf(in.Level), roles.worst).String()
	effects := roles.exceptions()
	if len(roles.manual) > 0 {
		in.Loss = roles.lossText()
		effects = slices.Insert(effects, 0, x.adviseFailover(in))
	} else if len(roles.automatic) == len(roles.down) {
		in.Command, in.on = "marsadm status --watch", ""
		effects = append(effects, "watch for the new primary in the column RUNS ON")
	}
	in.Effect = strings.Join(effects, "; ")
	return in
}

// isDown is false for a node that is known to run, or that may be off.
func (x incidentFinder) isDown(n NodeSummary) bool {
	if (n.State != "silent" && n.State != "stopped") || x.c.measured().awaitsFirstContact(n.Host) {
		return false
	}
	l := x.c.checkConnection(x.c.Node, n.Host)
	return !l.running && !l.rejected && (!x.c.MayBeOff(n.Host) || len(x.designatedOn(n.Host)) > 0)
}

// designatedOn returns the resources whose designated primary is one of the nodes.
func (x incidentFinder) designatedOn(nodes ...string) []ResourceSummary {
	return lists.Filter(x.Resources, func(r ResourceSummary) bool { return r.Primary != nil && slices.Contains(nodes, *r.Primary) })
}

// adviseFailover sets the command, and returns what to check before it. Silence does not tell which side of a network
// partition has failed.
func (x incidentFinder) adviseFailover(in *Incident) string {
	word := x.nodesWord(in.Nodes)
	failover := "marsadm failover --from " + word
	heard := len(lists.Filter(x.Nodes, func(n NodeSummary) bool { return n.State == "alive" }))
	check := "if only the network has failed, " + word + " is still serving, so check that first"
	switch {
	case !slices.ContainsFunc(in.Nodes, func(h string) bool { return !x.c.Contact(h).Ended }):
		check = "to lose nothing, start marsd there instead"
	case !slices.ContainsFunc(in.Nodes, func(h string) bool { return !x.c.checkConnection(x.c.Node, h).refused }):
		check = "connections are refused, so rule out a firewall, or start marsd instead"
	case heard == 1 && len(in.Nodes) > 1 && x.label(in.Nodes) == "":
		in.Text = x.c.Node + " reaches no other node, and may be cut off itself"
		return "the other nodes may still be serving. Only if they are down: " + failover
	case heard < len(in.Nodes):
		check = x.c.Node + " is in the minority, and may be cut off itself, so check first that " + word + " is down"
	}
	in.Command, in.on = failover, ""
	return check
}

// sideEffects has the conditions that an incident mentions if no resource is down.
var sideEffects = map[string]string{condVoterMissing.Name: "a voter is missing", CondNoStandby.Name: "automatic failover lacks a standby",
	condArchiveBehind.Name: "archives are behind", condSplitBrainSilent.Name: "a failover has left writes there"}

// effectWithoutRoles is the effect of unreachable nodes that are not primary of any resource.
func (x incidentFinder) effectWithoutRoles(in *Incident) string {
	nodes := in.Nodes
	copies := 0
	failback := ""
	for _, r := range x.Resources {
		if slices.ContainsFunc(r.Members, func(m MemberSummary) bool { return slices.Contains(nodes, m.Host) }) {
			copies++
		}
		if slices.Contains(nodes, x.homeOf(r)) {
			failback = ". After the outage: marsadm failback " + x.nodesWord(nodes)
		}
	}
	effects := []string{"no resource has a copy there"}
	if copies > 0 {
		effects[0] = wording.Count(copies, "resource lacks", "resources lack") + " a copy, and " + x.fateOfLogs(nodes)
	}
	for _, i := range in.problems {
		if text := sideEffects[x.Problems[i].Condition]; text != "" && !slices.Contains(effects, text) {
			effects = append(effects, text)
		}
	}
	return strings.Join(effects, "; ") + failback
}

// fateOfLogs tells whether any resource still keeps logs for one of the unreachable nodes.
func (x incidentFinder) fateOfLogs(nodes []string) string {
	for _, r := range x.Resources {
		for _, m := range r.Members {
			if slices.Contains(nodes, m.Host) && !schema.GivenUp(x.c.Tree, symlinktree.Resource(r.Resource), m.Host) {
				return "logs can pile up"
			}
		}
	}
	return "no logs are kept for it, so it may need a resync"
}

// lostRoles sorts the resources of unreachable primaries by the way in which they get a new one.
type lostRoles struct {
	down                                 []string // all of them
	worst                                Severity
	manual, automatic, blocked, stranded []string

	// The loss of the manual ones.
	lacking, unmeasured []string
	bytes               int64
	span                time.Duration // the longest one
	spanUnknown         bool
	unseen              time.Duration // the longest Unseen of an estimate, or loss.Unknown
}

func (x incidentFinder) lostRoles(nodes []string) (l lostRoles) {
	noQuorum := x.Voters != nil && !x.Voters.Quorum
	for _, r := range x.designatedOn(nodes...) {
		if len(runningPrimaries(r)) > 0 || slices.Contains(x.LastCopies[x.c.Node], r.Resource) {
			continue
		}
		l.down = append(l.down, r.Resource)
		l.worst = max(l.worst, r.Severity())
		c := x.c.about(r.Resource, x.c.Node)
		running := lists.Map(lists.Filter(r.Members, func(m MemberSummary) bool { return !m.Silent }),
			func(m MemberSummary) string { return m.Host })
		switch a := r.AutoFailover; {
		case len(running) == 0 || newFinder(c, &Report{Host: running[0], Members: running}).successor(*r.Primary) == "":
			l.stranded = append(l.stranded, r.Resource)
		case a != nil && a.Ready:
			l.automatic = append(l.automatic, r.Resource)
		case a != nil && a.Holder != "" && (len(a.Standbys) == 0 || noQuorum):
			l.blocked = append(l.blocked, r.Resource)
		default:
			l.manual = append(l.manual, r.Resource)
			l.addLoss(c, *r.Primary)
		}
	}
	return l
}

// whosePrimary returns the words that introduce a single unreachable node as the primary of the resources that are
// down.
func (l *lostRoles) whosePrimary(nodes []string) string {
	switch {
	case len(nodes) > 1 || len(l.down) == 0:
		return ""
	case len(l.down) == 1:
		return "its primary "
	}
	return "their primary "
}

// addLoss adds the log that the best copy of a resource is known to lack.
func (l *lostRoles) addLoss(c *Context, primary string) {
	l.addUnseen(c.EstimateLoss(primary, 0, 0).Unseen, c.Silence(primary))
	switch best, _ := (safetyCheck{c}).bestStandby(primary, c.Copies(), pool.Sound); {
	case best.host == "" || c.is(schema.HasEmergency, primary) || c.history().HasUnlogged(primary, best.host):
		l.unmeasured = append(l.unmeasured, c.Res)
	case best.lacks > 0:
		l.lacking, l.bytes = append(l.lacking, c.Res), l.bytes+best.lacks
		m := schema.LostTime.Of(c.Resource(), best.host).Get(c.Tree)
		l.span, l.spanUnknown = max(l.span, m.Span), l.spanUnknown || m.Span <= 0 || m.Until != c.StampOf(primary, "fetch")
	}
}

// addUnseen counts at least the silence, because even a stopped primary can have been started behind a failed network.
func (l *lostRoles) addUnseen(unseen, silence time.Duration) {
	if unseen == loss.Unknown || l.unseen == loss.Unknown {
		l.unseen = loss.Unknown
		return
	}
	l.unseen = max(l.unseen, unseen, silence)
}

func (l *lostRoles) lossText() string {
	var known []string
	if l.bytes > 0 {
		amount := wording.SizeText(l.bytes)
		if !l.spanUnknown {
			amount += " (up to " + lossSpan(l.span.Seconds()) + ")"
		}
		known = append(known, amount+" of "+wording.Names(l.lacking, maxNamed))
	}
	if len(l.unmeasured) > 0 {
		known = append(known, "an unknown amount of "+wording.Names(l.unmeasured, maxNamed))
	}
	text := cmp.Or(strings.Join(known, "; "), "none known")
	if l.unseen == loss.Unknown {
		return text + "; further writes of any age are unknown here"
	}
	return fmt.Sprintf("%s; writes since about %s ago are unknown here", text, wording.AgeText(l.unseen.Seconds()))
}

// exceptions describes the resources that need no failover command, or for which it is not enough.
func (l *lostRoles) exceptions() (list []string) {
	if len(l.automatic) > 0 {
		list = append(list, subject(l.automatic, " fails over automatically", " fail over automatically"))
	}
	if len(l.blocked) > 0 {
		list = append(list, subject(l.blocked, " lacks", " lack")+" a standby or a quorum: see marsadm status "+l.blocked[0])
	}
	if len(l.stranded) > 0 {
		list = append(list, subject(l.stranded, " has", " have")+" no complete copy on a running node")
	}
	return list
}
