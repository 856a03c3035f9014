package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// This file checks that a name is no identity (P15). Resources of one name follow each other, by apply, deletion and
// restore --all, also on nodes without contact. After each act the device has to have the content that the acts imply.

// namesakes is what the model knows about the resources of one name.
type namesakes struct {
	*model
	name    symlinktree.Resource
	content []byte // the first block of the present resource; nil: there is none
	stored  []byte // likewise, of the last backup
}

// identityMutants has the scenario and the rule that notice each mistake of mutants.Product about unwritten resources.
var identityMutants = map[string]struct{ scenario, rule string }{
	"writes-count-as-marks": {"namesake-with-data", "identity"},
	"proof-outlives-log":    {"namesake-with-data", "identity"},
}

// staleTime is how long an isolated node needs to know that it has no contact.
const staleTime = 12 * time.Second

var zeroBlock = make([]byte, blockSize)

// drawNamesakes draws the step "namesakes".
func (d drawer) drawNamesakes() string {
	step := "heal\nnamesakes"
	for range 3 + d.rng.IntN(4) {
		killed := fmt.Sprint("restore@", 1+d.rng.IntN(4*restoreChanges))
		act := d.pick("apply", "apply-everywhere", "write", "lose", "lose", "restore", "restore", killed, "stale-apply", "stale-delete")
		step += " " + d.anyNode() + ":" + act
	}
	return step
}

// playNamesakes plays acts of the form NODE:ACT in a healthy cluster, and deletes the last resource.
func (m *model) playNamesakes(acts []string) {
	if m.noteHealth() != "" || m.inUse() || len(m.withPool()) < max(3, len(m.w.nodes)) {
		return
	}
	x := &namesakes{model: m, name: symlinktree.Resource(m.unique("k"))}
	for _, word := range acts {
		if m.w.failed() {
			return
		}
		host, act, _ := strings.Cut(word, ":")
		x.play(m.w.named(host), act)
		x.check(word)
	}
	x.remove(m.w.nodes[0])
}

func (x *namesakes) play(n *node, act string) {
	act, change, _ := strings.Cut(act, "@")
	switch act {
	case "apply":
		x.apply(n)
	case "apply-everywhere":
		x.applyEverywhere()
	case "write":
		x.fill(n)
	case "reuse-log":
		x.reuseLog(n)
	case "lose":
		x.lose(n)
	case "restore":
		killAt, _ := strconv.Atoi(change)
		x.restoreOn(n, killAt)
	case "stale-apply":
		x.staleApply(n)
	case "stale-delete":
		x.staleDelete(n)
	default:
		x.w.violation("scenario", "unknown act %q", act)
	}
}

func (x *namesakes) target() string { return serverMount + "/" + string(x.name) }

// applyLine returns the command for a resource whose log gets the marks of a verify.
func (x *namesakes) applyLine(copies int) []string {
	return strings.Fields(fmt.Sprintf("apply - < {resources: {%s: {size: 72K, copies: %d, verify-interval: 3d}}}", x.name, copies))
}

func (x *namesakes) apply(n *node) {
	x.require(n, x.applyLine(2)...)
	if x.content == nil {
		x.content = zeroBlock
	}
}

// applyEverywhere: commands on all nodes at once succeed, and make no surplus disk.
func (x *namesakes) applyEverywhere() {
	var commands []*command
	for _, n := range x.w.nodes {
		commands = append(commands, x.start(n, 0, x.applyLine(2)))
	}
	for _, c := range commands {
		x.awaitEnd(c)
		if c.code != cli.ExitDone && c.code != cli.ExitTimeout {
			x.w.violation("turns", "%q fails beside the same command on other nodes: %s", c, c.text)
		}
	}
	x.apply(x.w.nodes[0])
	var disks []string
	for _, n := range x.w.nodes {
		isOther := func(path string) bool { return !strings.Contains(path, "mars."+string(x.name)+".") }
		disks = append(disks, slices.DeleteFunc(n.list(poolDir+"/mars."+n.name), isOther)...)
	}
	if members := symlinktree.Members(x.w.nodes[0].snapshot(), x.name); len(disks) != len(members) {
		x.w.violation("turns", "the members %v have the disks %q", members, disks)
	}
}

// fill writes new data, to a new resource if there is none.
func (x *namesakes) fill(n *node) {
	x.apply(n)
	x.content = blocksOf(x.unique("write "), 1)
	if d := x.deviceKnownTo(n); d == nil || d.write(0, x.content) != nil || !d.flush() {
		x.w.violation("identity", "%s takes no write", x.name)
	}
}

// reuseLog writes data, and lets the primary begin a log whose name a discarded branch without data has had.
func (x *namesakes) reuseLog(n *node) {
	x.fill(n)
	primary := x.w.named(n.get(schema.Primary.Of(x.name).Path))
	become := func(role string) { // the model knows only the roles of r
		if code, text := primary.marsadm(scenarioTimeout, role, string(x.name)); code != cli.ExitDone {
			x.w.violation("unfinished", "%s does not become %s: %s", primary.name, role, text)
		}
	}
	become("secondary")
	tree := primary.life().node.Tree()
	next := logfile.Name{Seq: schema.Replay.Of(x.name, primary.name).Get(tree).Seq + 1, Host: primary.name}
	if err := tree.Set(schema.Unwritten.Of(x.name, primary.name).To(logfile.Position{Log: next})); err != nil {
		x.w.violation("scenario", "the link of the discarded branch: %v", err)
	}
	become("primary")
}

// lose leaves only a backup of new data.
func (x *namesakes) lose(n *node) {
	x.fill(n)
	x.require(x.w.named(n.get(schema.Primary.Of(x.name).Path)), "backup", string(x.name), x.target())
	x.stored = x.content
	x.remove(n)
}

func (x *namesakes) remove(n *node) {
	if x.content != nil {
		x.require(n, "delete-resource", string(x.name), "--force")
		x.pass(time.Second)
	}
	x.content = nil
}

// restoreOn: restore --all gives the data to a missing or unwritten resource, and warns of one with other data.
func (x *namesakes) restoreOn(n *node, killAt int) {
	if x.stored == nil {
		return
	}
	descends := schema.OriginOf(n.snapshot(), x.name) != nil
	if killAt > 0 {
		x.run(n, killAt, "restore", x.target(), "--all")
	}
	c := x.require(n, "restore", x.target(), "--all")
	if x.content == nil || bytes.Equal(x.content, zeroBlock) {
		x.content = x.stored
	} else if !descends && !strings.Contains(c.text, "WARNING") {
		x.w.violation("identity", "%q does not warn of a resource with other data: %s", c, c.text)
	}
}

// renewBehind isolates a node, and replaces the resource on the other ones.
func (x *namesakes) renewBehind(stale *node) {
	x.breakMachine("isolate", stale)
	x.pass(staleTime)
	other := x.w.nodes[(stale.i+1)%len(x.w.nodes)]
	x.remove(other)
	x.fill(other)
}

// staleApply: the twin of a node without contact causes a warning, and does not take the role.
func (x *namesakes) staleApply(n *node) {
	x.remove(n)
	x.renewBehind(n)
	if c := x.require(n, x.applyLine(1)...); !strings.Contains(c.text, "no contact") {
		x.w.violation("identity", "%q does not warn: %s", c, c.text)
	}
	x.mend()
	x.check("the return of the twin")
	if code, text := n.marsadm(scenarioTimeout, "invalidate", string(x.name)); code != cli.ExitDone { // the model knows only that of r
		x.w.violation("identity", "the twin cannot become a copy: %s", text)
	}
}

// staleDelete: the deletion on a node without contact spares the successor.
func (x *namesakes) staleDelete(n *node) {
	x.apply(n)
	x.renewBehind(n)
	x.require(n, "delete-resource", string(x.name), "--force")
	x.mend()
}

// deviceKnownTo returns the device on the primary that a node knows; nil if there is none.
func (x *namesakes) deviceKnownTo(n *node) *modelDevice {
	return x.otherDevice(x.name, n.get(schema.Primary.Of(x.name).Path))
}

// otherDevice returns the device of a further resource on a host; nil if there is none.
func (m *model) otherDevice(name symlinktree.Resource, host string) *modelDevice {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.otherDevices {
		if d.name == string(name) && d.n.name == host && !d.closed.Load() && !d.inc.isDead() {
			return d
		}
	}
	return nil
}

// check: all nodes know a primary that has the expected content, or none if there is no resource.
func (x *namesakes) check(after string) {
	x.pass(2 * time.Second)
	x.demanded["namesake"]++
	for _, n := range x.w.nodes {
		var have []byte
		if d := x.deviceKnownTo(n); d != nil {
			have = make([]byte, blockSize)
			if err := d.replica.Engine().ReadAt(have, 0); err != nil {
				x.w.violation("identity", "after %s, %s cannot be read: %v", after, x.name, err)
			}
		}
		if !bytes.Equal(have, x.content) {
			x.w.violation("identity", "after %s, %s finds %.12q in %s, want %.12q", after, n.name, have, x.name, x.content)
		}
	}
}
