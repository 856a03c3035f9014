package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// clusterSeeds is the first seed with commands for nodes, a desired state and wishes. The range ends at autoSeeds.
const clusterSeeds = 280_000_000

func (s *scenario) drawsCluster() bool { return s.seed >= clusterSeeds && s.seed < autoSeeds }

// TestScenariosOfCluster plays scenarios with a second resource, and with the commands that concern all resources.
// The short tier plays only the file cluster-life.
func TestScenariosOfCluster(t *testing.T) {
	nth := func(n uint64) uint64 { return clusterSeeds + n%(autoSeeds-clusterSeeds) }
	family{seed: nth, fixed: 4, faulty: []uint64{280000011}, onlyFixed: true}.test(t)
}

// site returns the label of the pool of a node.
func (n *node) site() string { return []string{"east", "west", "north"}[n.i%3] }

// clusterAttachment creates the second resource, and gives most nodes a named target.
func (d drawer) clusterAttachment() string {
	steps := []string{"must " + d.anyNode() + ": apply - < {resources: {web: {size: 72K, copies: 2}}}"}
	for _, n := range d.w.nodes {
		if d.rng.IntN(4) > 0 {
			steps = append(steps, "must "+n.name+": set-target offsite "+archiveTarget)
		}
	}
	d.scenario.length += len(steps)
	return joinSteps(steps...) + "\n"
}

// clusterSteps draws commands for nodes, the desired state or wishes.
func (d drawer) clusterSteps() string {
	switch x := d.rng.IntN(20); {
	case x < 4:
		return d.maintenance()
	case x < 8:
		return d.lostNodes()
	case x < 10:
		nodes := d.nodeList()
		return d.interrupt(d.pick(d.drain(nodes), d.failback(nodes), d.failback(cmp.Or(d.nodeWith(d.drained), nodes)), d.failoverFrom(nodes)), 6)
	case x < 12:
		return d.vary(d.apply())
	case x < 14:
		return "reapply " + d.runningNode() + " " + d.runningNode()
	case x == 14:
		return fmt.Sprintf("heal\nrestore-all %s %d", d.runningNode(), d.rng.IntN(2)*d.rng.IntN(restoreChanges))
	case x == 15:
		return d.drawNamesakes()
	}
	return joinSteps(d.vary(d.policy()), d.pick("", "sleep 5s", "sleep 5s\n"+d.secondary()+": set-protection r on"), d.pick("", d.vary(d.policy())))
}

func (d drawer) runningNode() string { return d.nodeOutside("") }

// nodeOutside returns a running node that a list does not name, or else any node.
func (d drawer) nodeOutside(list string) string {
	return cmp.Or(d.nodeWith(func(n *node) bool { return !slices.Contains(d.nodesOf(list), n) }), d.anyNode())
}

// nodeList draws the argument NODES. It mostly names the primary.
func (d drawer) nodeList() string {
	p := d.primary()
	return d.pick(p.name, p.name, "site="+p.site(), d.anyNode(), d.anyNode(), p.name+","+d.anyNode())
}

func (d drawer) drain(nodes string) string {
	return d.runningNode() + ": drain " + nodes + d.pick("", " --live")
}

func (d drawer) failback(nodes string) string {
	return d.runningNode() + ": failback " + nodes + d.pick("", "", " --live", " --force")
}

func (d drawer) failoverFrom(nodes string) string {
	return d.nodeOutside(nodes) + ": failover --from " + nodes + d.pick("", "", " --force")
}

// maintenance drains nodes, often beside an obstacle, and switches them off if the command allows that.
func (d drawer) maintenance() string {
	nodes := d.nodeList()
	obstacle := d.pick("", "heal", "heal", "stop "+d.anyNode(), d.command(), d.lag(), d.primary().name+": set-sync-mode r sync 1")
	d.scenario.length += 3
	return joinSteps(obstacle, d.write(), d.vary(d.drain(nodes)), "switch-off", d.pick("", d.command()), "mend", d.vary(d.failback(nodes)))
}

// lostNodes lets nodes fail, often with writes that no other one has, and return.
func (d drawer) lostNodes() string {
	nodes := d.nodeList()
	steps := []string{d.pick("", "heal", d.lag())}
	for _, n := range d.nodesOf(nodes) {
		steps = append(steps, d.pick("isolate ", "isolate ", "stop ", "power-off ")+n.name)
	}
	d.scenario.length += 4
	return joinSteps(append(steps, d.write(), d.interrupt(d.failoverFrom(nodes), 4), d.write(), d.pick("", d.command()), "mend",
		d.interrupt(d.failback(nodes), 6), d.pick("", d.runningNode()+": failback "+nodes+" --force"))...)
}

// apply draws a file with some keys of the resource.
func (d drawer) apply() string {
	keys := []string{
		fmt.Sprint("size: ", d.layout().Volumes()[0].Size/1024+8, "K"),
		fmt.Sprint("copies: ", max(2, len(d.members())+d.rng.IntN(2))),
		"sync-mode: " + d.pick("sync 1", "async"),
		"retention: " + d.pick("1h", "20s", "off"),
		"archive: " + d.pick("{target: offsite, keep: 7d}", "{target: offsite, keep: 3d}", "off"),
	}
	if d.hasVoters {
		keys = append(keys, "auto-failover: {switch: on, min-copies: 1, max-loss: "+d.pick("2s", "5s")+"}")
	}
	d.rng.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	return fmt.Sprintf("%s: apply -%s < {%sresources: {r: { %s }}}", d.runningNode(), d.pick("", " --force"),
		d.pick("", "", "defaults: {verify-interval: 7d}, "), strings.Join(keys[:1+d.rng.IntN(3)], ", "))
}

// policy draws a wish or a named target. All names have the same address, which the rules for P24 check.
func (d drawer) policy() string {
	name, force := d.pick("offsite", "offsite", "offsite", "spare"), d.pick("", " --force")
	retention := "set-retention-wish r " + d.pick("1h", "1h", "20s", "off") + force
	archive := "set-archive-wish r " + d.pick(name+" 7d --interval=1s", name+" 14d", name+" 3d", "off") + force
	return d.runningNode() + ": " + d.pick(retention, retention, archive, archive, "set-target "+d.pick(name+" none", name+" "+archiveTarget, "spare "+archiveTarget))
}
