//go:build e2e

package role

import (
	"encoding/json"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// failoverTime is a silence after which a standby has taken over, with the default of --after.
const failoverTime = 8 * time.Second

// maxAttempts is how often a test repeats a failure whose outcome a busy machine has changed.
const maxAttempts = 5

// autoPair is a cluster whose first two nodes replicate r0 with automatic failover.
type autoPair struct {
	*rig.Cluster
	primary, standby *rig.Node         // as awaitStandby has found them
	record           schema.RoleRecord // of that moment
	options          []string          // of set-auto-failover
}

// newReplicated starts a long test with nodes of which the first two replicate r0.
func newReplicated(t *testing.T, nodes int, options ...rig.Option) *rig.Cluster {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, nodes, options...)
	rig.Replicate(c.Nodes[0], c.Nodes[1], sequenceSize)
	return c
}

// enableAuto makes the last three nodes voters, and returns when r0 has a standby. Its primary may continue alone.
func enableAuto(c *rig.Cluster, mode string, options ...string) *autoPair {
	c.T.Helper()
	options = append([]string{"--min-copies=1"}, options...)
	p, voters := &autoPair{Cluster: c, primary: c.Nodes[0], standby: c.Nodes[1], options: options}, c.Nodes[len(c.Nodes)-3:]
	p.primary.Adm("set-sync-mode", "r0", mode)
	p.primary.Adm("wait-cluster")
	p.primary.Adm("set-voters", voters[0].Name, voters[1].Name, voters[2].Name)
	p.switchOn()
	return p
}

// switchOn also resets the count of takeovers.
func (p *autoPair) switchOn() {
	p.T.Helper()
	p.primary.Adm(append([]string{"set-auto-failover", "r0", "on"}, p.options...)...)
	p.standby.WaitFor("knows the setting", func() bool { return settingsOf(p.standby).Switch == schema.FailoverOn })
	p.awaitStandby()
}

// awaitStandby waits until both members agree that one serves and the other can take over.
func (p *autoPair) awaitStandby() {
	p.T.Helper()
	p.primary.WaitFor("r0 has a primary and a standby", func() bool {
		if p.record = recordOf(p.primary, "r0"); p.record.Holder == p.standby.Name {
			p.primary, p.standby = p.standby, p.primary
			return false
		}
		return isPrimary(p.primary) && !isPrimary(p.standby) && len(p.record.Standbys) == 1 &&
			recordOf(p.standby, "r0").Version == p.record.Version && statusOf(p.standby).Unfit == ""
	})
}

// awaitFailover returns true when the standby is primary. It returns false if the primary has dropped the standby before
// its failure, which a busy machine can cause at any time.
func (p *autoPair) awaitFailover() (moved bool) {
	p.T.Helper()
	p.standby.WaitFor("takes over, or knows that it was dropped", func() bool {
		r := recordOf(p.standby, "r0")
		moved = isPrimary(p.standby)
		return moved || (r.HeldBy(p.primary.Name) && len(r.Standbys) == 0)
	})
	return moved
}

// wantSameTerm fails the test if a member has claimed the role since the last awaitStandby.
func (p *autoPair) wantSameTerm(event string) {
	p.T.Helper()
	before := p.record.Term
	p.awaitStandby()
	if p.record.Term != before {
		p.T.Fatalf("%s has moved the role: %+v", event, p.record)
	}
}

// decodeLink returns the value of a link with JSON; zero if it is missing.
func decodeLink[T any](n *rig.Node, path string) (v T) {
	if text := n.Link(path); text != "" {
		if err := json.Unmarshal([]byte(text), &v); err != nil {
			n.T.Errorf("%s on %s: %v", path, n.Name, err)
		}
	}
	return v
}

func recordOf(n *rig.Node, res string) schema.RoleRecord {
	return decodeLink[schema.RoleRecord](n, "resource-"+res+"/actual-"+n.Name+"/role-record")
}

func statusOf(n *rig.Node) schema.FailoverStatus {
	return decodeLink[schema.FailoverStatus](n, schema.FailoverState.Of("r0", n.Name).Path)
}

func settingsOf(n *rig.Node) schema.FailoverSettings {
	return decodeLink[schema.FailoverSettings](n, schema.AutoFailover.Of("r0").Path)
}

func isPrimary(n *rig.Node) bool { return n.Res("actual-"+n.Name+"/is-primary") == "1" }

// outage makes a node silent.
type outage struct {
	name       string
	begin, end func(*rig.Node)
}

var (
	killed  = outage{"kill", (*rig.Node).Kill, (*rig.Node).Start}
	frozen  = outage{"freeze", (*rig.Node).Freeze, (*rig.Node).Thaw}
	cutOff  = outage{"cut", func(n *rig.Node) { n.Cluster.Isolate(n) }, func(n *rig.Node) { n.Cluster.Heal() }}
	outages = []outage{killed, frozen, cutOff}
)

// lasts lets the outage end after a span, whatever the other nodes do.
func (o outage) lasts(n *rig.Node, span time.Duration) {
	o.begin(n)
	time.Sleep(span)
	o.end(n)
}
