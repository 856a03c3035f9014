package member_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/member"
	"mars/cluster/plan"
	"mars/cmd/marsadm/macro"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// chooser is a part of the product that names the next primary.
type chooser struct {
	name string
	// event is what happens to the primary.
	event func(c cluster)
	// choose returns the members that the chooser prefers to all others; none if it refuses.
	choose func(c cluster) []string
}

const afterDiskLoss = "status after the loss of its disk"

var choosers = []chooser{
	{"status after the loss of the primary", primaryDies, advised(`fail over on (\w+):|run on (\w+): marsadm failover`)},
	{afterDiskLoss, primaryLosesDisk, advised(`^action on (\w+): marsadm primary r|run on (\w+): marsadm failover`)},
	{"failover", primaryDies, failoverTarget},
	{"drain", func(cluster) {}, drainTarget},
	{"automatic failover", primaryDies, firstToClaim},
	{"Pacemaker agent", primaryDies, highestScore},
}

func primaryDies(c cluster) {
	c.Tree["actual-a/time"] = "990.000000000"
}

func primaryLosesDisk(c cluster) { causes[member.DiskFails].write(c, "a") }

// advised returns a chooser that reads the name of a member from the advice on all nodes.
func advised(pattern string) func(cluster) []string {
	names := regexp.MustCompile(pattern)
	return func(c cluster) (hosts []string) {
		for _, node := range []string{"a", "b", "c", "d"} {
			if c.members().State(node).Has(member.Unreachable) {
				continue
			}
			context := c.seenFrom(node)
			for _, f := range context.Findings(context.Report(node)) {
				if strings.HasPrefix(f.Name, "service") { // its advice tries the service again on the member that it is about
					continue
				}
				if found := names.FindStringSubmatch(fmt.Sprintf("action on %s: %s. %s", f.On, f.Action, f.Effect)); found != nil {
					hosts = append(hosts, found[1]+found[2])
				}
			}
		}
		return hosts
	}
}

func nodeInput(c cluster) rules.NodeInput {
	unreachable := lists.Filter(c.members().Others(""), func(s member.State) bool { return s.Has(member.Unreachable) })
	return rules.NodeInput{Nodes: []string{"a"}, Silent: lists.Map(unreachable, func(s member.State) string { return s.Host })}
}

func targetOf(steps []rules.NodeStep) []string {
	if steps[0].Err != nil {
		return nil
	}
	return []string{steps[0].Target}
}

func failoverTarget(c cluster) []string {
	return targetOf(rules.PlanNodeFailover(c.seenFrom("e"), nodeInput(c)))
}

func drainTarget(c cluster) []string {
	return targetOf(rules.PlanDrain(c.seenFrom("e"), nodeInput(c), []string{string(res)}))
}

// firstToClaim enrols all members that may be standbys, and returns those that claim the role record first.
func firstToClaim(c cluster) (hosts []string) {
	limits := schema.RoleLimits{Sync: 1, After: 5 * time.Second}
	record := schema.RoleRecord{Holder: "a", Phase: schema.RoleHeld, Term: 1, Limits: limits}
	end := logfile.Position{Log: logfile.Name{Seq: lastLog, Host: "a"}, Offset: logLength}
	ranks := map[string]member.Rank{}
	for _, s := range c.members().Others("a") {
		ranks[s.Host] = s.Rank(member.Standby)
		if s.Allows(member.Standby) {
			record.Standbys = append(record.Standbys, schema.Standby{Node: s.Host, Instance: 1})
		}
	}
	for unheard := time.Duration(0); hosts == nil && unheard < time.Minute; unheard += time.Second {
		for _, own := range record.Standbys {
			f := plan.RecordFacts{Node: own.Node, Record: record, Confirmed: end, QuorumAge: time.Hour,
				RecordTreeState: plan.RecordTreeState{Settings: schema.FailoverSettings{Switch: schema.FailoverOn}, Primary: "a", Ranks: ranks},
				RecordReplica:   plan.RecordReplica{Instance: 1, Replayed: end},
				Members:         []plan.RecordMember{{Standby: schema.Standby{Node: "a"}, Unheard: unheard}}}
			for _, other := range record.Standbys {
				if other != own {
					f.Members = append(f.Members, plan.RecordMember{Standby: other, Has: end, Reported: true})
				}
			}
			if plan.DecideRecord(&f).Next != nil {
				hosts = append(hosts, own.Node)
			}
		}
	}
	return hosts
}

// highestScore returns the members with the highest promotion score. Pacemaker can take any of them. Two ties are
// intended, and then it returns only the best member: the released score 1 stands for all grave defects, and a score
// follows only the gravest defect that lasts.
func highestScore(c cluster) []string {
	var top []member.State
	highest := 1
	for _, s := range c.members().Others("a") {
		switch score := macro.DecideOCF(macro.ReadOCFFacts(c.seenFrom(s.Host)), macro.Started, "").Score; {
		case score > highest:
			highest = score
			top = []member.State{s}
		case score == highest:
			top = append(top, s)
		}
	}
	slices.SortFunc(top, func(a, b member.State) int { return member.Compare(member.Primary, a, b) })
	top = slices.CompactFunc(top, func(a, b member.State) bool {
		bothGrave := isGrave(a) && isGrave(b)
		return bothGrave || lastingDefect(a) == lastingDefect(b)
	})
	return lists.Map(top, func(s member.State) string { return s.Host })
}

func isGrave(s member.State) bool {
	d, found := s.Gravest(member.Primary, member.Demotes)
	return found && d < member.Drained
}

func lastingDefect(s member.State) string {
	return s.Ignoring(member.Closed).Why(member.Primary, member.Demotes)
}

// passedOver returns a member that the table ranks higher than chosen, and that the chooser would accept if it were the
// only secondary. It is empty if there is none.
func (ch chooser) passedOver(build func() cluster, chosen string) string {
	c := build()
	ch.event(c)
	for _, better := range c.members().Others("a") {
		if member.Compare(member.Primary, better, c.members().State(chosen)) >= 0 {
			continue
		}
		if losesMore(better, c.members().State(chosen)) {
			continue
		}
		if ch.name == afterDiskLoss && isLastResort(better, c.members().State(chosen)) {
			continue
		}
		alone := build()
		ch.event(alone)
		for _, other := range secondaries {
			if other != better.Host {
				alone.put("data-"+other, "", "replay-"+other, "")
			}
		}
		if slices.Contains(ch.choose(alone), better.Host) {
			return better.Host
		}
	}
	return ""
}

// losesMore reports whether a member lacks a volume or writes that another one has. The loss ranks before the defects.
func losesMore(s, other member.State) bool {
	lacksUnlogged := s.Has(member.MissesUnlogged) && !other.Has(member.MissesUnlogged)
	return lacksUnlogged || len(s.LackingVolumes()) > len(other.LackingVolumes())
}

// isLastResort reports whether a degraded copy ranks before a healthy one. Status rightly advises the handover to the
// healthy copy, because the primary then detaches its disk, and offers the failover to the other only without it.
// A closed disk and unreadable sectors do not count: marsd opens the one, and repairs the others.
func isLastResort(degraded, healthy member.State) bool {
	return healthy.Ignoring(member.Closed, member.Unreadable).Flawless(member.Copy) && !degraded.Allows(member.Copy)
}

// drawDefects returns up to two defects for each secondary.
func drawDefects(random *rand.Rand) map[string][]member.Defect {
	drawn := map[string][]member.Defect{}
	possible := lists.Filter(member.Defects(), func(d member.Defect) bool { return causes[d].write != nil })
	for _, host := range secondaries {
		for range random.IntN(3) {
			drawn[host] = append(drawn[host], possible[random.IntN(len(possible))])
		}
	}
	return drawn
}

// disagreements plays drawn clusters, in which each member that follows the primary has all its writes. It returns the
// cases in which a chooser has passed over a better member, and how often it has chosen at all.
func (ch chooser) disagreements(seed uint64, rounds int) (faults []string, choices int) {
	random := rand.New(rand.NewPCG(seed, 0))
	for range rounds {
		found, chosen := ch.judge(drawDefects(random))
		faults = append(faults, found...)
		choices += chosen
	}
	return faults, choices
}

// judge builds one cluster with the drawn defects. It returns the cases in which the chooser has passed over a better
// member, and the number of its choices.
func (ch chooser) judge(drawn map[string][]member.Defect) (faults []string, choices int) {
	build := func() cluster {
		c := newCluster()
		for _, host := range secondaries {
			for _, d := range drawn[host] {
				causes[d].write(c, host)
			}
		}
		return c
	}
	c := build()
	ch.event(c)
	for _, chosen := range slices.Compact(ch.choose(c)) {
		choices++
		if better := ch.passedOver(build, chosen); better != "" {
			faults = append(faults, fmt.Sprintf("%s prefers %s to %s with the defects %v", ch.name, chosen, better, drawn))
		}
	}
	return faults, choices
}

// No part of the product prefers a member that the table ranks lower for a defect.
func TestChoosersAgree(t *testing.T) {
	seed := testutil.Seed(t)
	rounds := testutil.ByTier(100, 1000, 20000)
	for _, ch := range choosers {
		faults, choices := ch.disagreements(seed, rounds)
		for _, fault := range faults[:min(len(faults), 5)] {
			t.Error(fault)
		}
		if choices < rounds/3 {
			t.Errorf("%s has chosen only %d times in %d clusters", ch.name, choices, rounds)
		}
	}
}

// TestChoosersAgree rarely draws these combinations of defects, so this test always checks them.
func TestChoosersAgreeOnUnreadableSectors(t *testing.T) {
	for _, drawn := range []map[string][]member.Defect{
		{"b": {member.CannotOpen}, "c": {member.Detached, member.Unreadable}, "d": {member.DiskError}},
		{"b": {member.ReplayStopped, member.CannotOpen}, "c": {member.DiskError}, "d": {member.Unreadable, member.Delayed}},
	} {
		for _, ch := range choosers {
			if faults, _ := ch.judge(drawn); faults != nil {
				t.Error(faults)
			}
		}
	}
}

// Negative control: the test notices each chooser if that overlooks a single defect.
func TestChoosersAgreeFinds(t *testing.T) {
	for _, ch := range choosers {
		sighted := ch.choose
		ch.choose = func(c cluster) []string {
			blind := cluster{c.With()}
			for _, host := range secondaries {
				delete(blind.Tree, schema.Verified.Of(res, host).Path)
			}
			return sighted(blind)
		}
		if faults, _ := ch.disagreements(1, 60); len(faults) == 0 {
			t.Errorf("%s has ignored the scrubs, and the test has not noticed it", ch.name)
		}
	}
}
