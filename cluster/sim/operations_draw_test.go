package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
)

// drawer draws the steps of a scenario. It looks at the cluster, so that most commands make sense.
type drawer struct{ *model }

// draw returns the next steps.
func (m *model) draw() []string {
	d := drawer{m}
	if m.scenario.drawsCrowd() {
		return []string{d.crowdStep()}
	}
	if len(m.scenario.steps) == 0 {
		return strings.Split(d.attachment(), "\n")
	}
	if m.scenario.drawsAbsence() {
		if text := d.absenceSteps(); text != "" {
			return strings.Split(text, "\n")
		}
	}
	if d.owesSectors() {
		if text := d.sectorSteps(); text != "" {
			return strings.Split(text, "\n")
		}
	}
	if text := d.healing(); text != "" {
		return strings.Split(text, "\n")
	}
	for {
		var text string
		switch x := m.rng.IntN(100); {
		case m.scenario.drawsStrains() && m.rng.IntN(10) == 0:
			text = d.whenHealthy(d.strain())
		case m.scenario.drawsService() && m.rng.IntN(4) == 0:
			text = d.serviceSteps()
		case m.scenario.drawsCluster() && m.rng.IntN(3) == 0:
			text = d.clusterSteps()
		case m.scenario.drawsAuto() && m.rng.IntN(3) == 0:
			text = d.autoSteps()
		case m.scenario.drawsSectors() && m.rng.IntN(4) == 0:
			text = d.sectorSteps()
		case m.scenario.drawsDisks() && m.rng.IntN(3) == 0:
			text = d.failingDisk()
		case m.scenario.drawsLife() && m.rng.IntN(5) == 0:
			text = d.life()
		case m.scenario.drawsAttachments() && m.rng.IntN(3) == 0:
			text = d.remote()
		case x < 24:
			text = d.write() + d.pick("", "\nnote "+d.unique("@t"))
		case x < 28:
			text = "sleep " + d.pick("300ms", "2s", "8s")
		case x < 36:
			text = d.fault()
		case x < 42 && m.anyFault():
			text = "mend"
		case x < 47:
			text = d.pair()
		case x < 52:
			text = d.lag()
		case x < 55:
			text = d.rejoin()
		case x < 57:
			text = d.lostSource()
		case m.hint != "":
			text = "follow-hint"
		default:
			text = d.command()
		}
		if m.scenario.drawsLife() {
			text = d.killSome(text)
		}
		if text != "" {
			return strings.Split(d.narrow(text), "\n")
		}
	}
}

// life draws steps in which replicas end and begin.
func (d drawer) life() string {
	switch d.rng.IntN(5) {
	case 0, 1:
		return d.renewalSteps()
	case 2:
		return d.unseenCommands()
	}
	return operations[d.pick("join-resource", "join-resource", "leave-resource", "move", "move", "clone")].draw(d)
}

// attachment lets some members keep the past, and perhaps one an archive. Every fourth scenario has a long line.
func (d drawer) attachment() (text string) {
	if d.scenario.seed%4 == 1 {
		text = "line 150ms\n"
	}
	if d.scenario.drawsCluster() {
		text += d.clusterAttachment()
	}
	if d.scenario.drawsAuto() {
		text += d.autoAttachment()
	}
	if d.scenario.drawsService() {
		text += d.serviceOpening()
	}
	for _, n := range d.members() {
		if d.rng.IntN(3) > 0 && (!d.scenario.drawsCluster() || d.rng.IntN(3) == 0) { // a wish needs members without one
			text += n.name + ": set-retention r " + d.pick("1h", "1h", "1h", "20s") + "\n"
		}
	}
	return text + d.pick("", d.member()+": set-archive r "+archiveTarget+" 7d --interval=1s\n") + d.write()
}

func (d drawer) write() string {
	return fmt.Sprintf("write %s %d %s", d.deviceName(), d.rng.IntN(32), d.pick("1", "2", "16"))
}

func (d drawer) fault() string {
	fault := d.pick("crash", "power-cut", "restart", "stop", "isolate", "fill", "hide", "rot", "rot")
	if fault == "rot" {
		return d.rot()
	}
	return fault + " " + d.pick(d.primary().name, d.member())
}

// narrow turns every second isolation that is drawn alone into a line that fails in one direction.
func (d drawer) narrow(text string) string {
	n, isolates := strings.CutPrefix(text, "isolate ")
	if !isolates || strings.Contains(n, "\n") || len(d.scenario.steps)%2 == 0 {
		return text
	}
	other := d.nodeWith(func(o *node) bool { return o.name != n })
	if other == "" {
		return text
	}
	return "one-way " + d.pick(n+" "+other, other+" "+n)
}

// rot corrupts a block, and runs commands that copy or remove replicas before its repair.
func (d drawer) rot() string {
	lines := []string{fmt.Sprint("rot ", d.pick(d.primary().name, d.member()), " ", d.rng.IntN(16))}
	for range d.rng.IntN(3) {
		lines = append(lines, d.pick(d.secondary()+": invalidate r --full", d.secondary()+": primary r", drawLeave(d), drawJoin(d), drawMove(d)))
	}
	return strings.Join(slices.DeleteFunc(append(lines, "repair"), func(line string) bool { return line == "" }), "\n")
}

// command draws an operation.
func (d drawer) command() string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(operations)) {
		list = append(list, slices.Repeat([]string{name}, operations[name].weight)...)
	}
	return d.vary(operations[d.pick(list...)].draw(d))
}

// vary lets some commands run beside the next steps, kills some, and repeats some.
func (d drawer) vary(text string) string {
	switch x := d.rng.IntN(20); {
	case text == "" || strings.Contains(text, "\n"):
	case x < 4 && d.running() < 3:
		return "start " + text
	case x < 6:
		return fmt.Sprintf("kill-at %d %s", 1+d.rng.IntN(6), text) + d.pick("", "\n"+text)
	case x < 7:
		return text + "\n" + text
	}
	return text
}

// pair starts a long operation on a slow line, and another one beside it.
func (d drawer) pair() string {
	long := func() string {
		text := operations[d.pick("primary", "resize", "rewind", "rewind", "verify", "move", "add-volume", "remove-volume", "invalidate")].draw(d)
		first, _, _ := strings.Cut(text, "\n")
		return first
	}
	first, second, slow := long(), long(), ""
	if first == "" || second == "" || d.running() > 1 {
		return ""
	}
	if d.rng.IntN(2) == 0 {
		for _, n := range d.members() {
			slow += n.name + ": set-resource-traffic-limit r sync 16\n"
		}
	}
	return fmt.Sprintf("write r 0 16\n%sstart %s\nsleep %s\n%s", slow, first, d.pick("0s", "100ms", "1s"), second)
}

// lag holds a secondary back, and lets the primary go on.
func (d drawer) lag() string {
	lines := []string{d.secondary() + ": " + d.pick("pause-fetch r", "pause-replay r", "set-replay-delay r 3600"), d.write(),
		operations[d.pick("resize", "add-volume", "remove-volume", "rewind")].draw(d), d.write()}
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == "" }), "\n")
}

// pick returns one of some words; "" if there is none.
func (d drawer) pick(words ...string) string {
	if len(words) == 0 {
		return ""
	}
	return words[d.rng.IntN(len(words))]
}

// nodeWith returns a running node that match accepts; "" if there is none.
func (d drawer) nodeWith(match func(*node) bool) string {
	var list []string
	for _, n := range d.w.nodes {
		if n.snapshot() != nil && match(n) {
			list = append(list, n.name)
		}
	}
	return d.pick(list...)
}

// memberWith returns a member that match accepts, or else the primary.
func (d drawer) memberWith(match func(*node) bool) string {
	if name := d.nodeWith(func(n *node) bool { return n.isMember() && match(n) }); name != "" {
		return name
	}
	return d.primary().name
}

func (d drawer) member() string { return d.memberWith(func(*node) bool { return true }) }
func (d drawer) secondary() string {
	return d.memberWith(func(n *node) bool { return n != d.primary() })
}
func (d drawer) paused() string { return d.memberWith(func(n *node) bool { return !allOn(n) }) }

func (d drawer) keeper() string {
	return d.memberWith(func(n *node) bool { return d.store(n) != nil && snapshot.RecoveryWindowOf(d.store(n)).On() })
}

func (d drawer) layout() volume.Layout { return d.heads[d.primary()].layout }

func (d drawer) volume() volume.Volume {
	list := d.layout().Volumes()
	return list[d.rng.IntN(len(list))]
}

func (d drawer) deviceName() string { return volume.DeviceName(res, d.volume().Name) }

func (d drawer) pointInTime() string {
	return d.pick(d.pointInTimeNames()...)
}

// liveSnapshot returns a snapshot with its node; "" if there is none.
func (d drawer) liveSnapshot() (on, name string) {
	var list []string
	for id := range d.snapshots {
		list = append(list, id.on.name+" "+id.name)
	}
	slices.Sort(list)
	on, name, _ = strings.Cut(d.pick(list...), " ")
	return on, name
}

// localPointInTime returns a node, and the option for a moment that it can have; "" for the present.
func (d drawer) localPointInTime() (on, option string) {
	if on, name := d.liveSnapshot(); name != "" && d.rng.IntN(4) == 0 {
		return on, " --at " + name
	}
	if pointInTime := d.pointInTime(); pointInTime != "" && d.rng.IntN(3) > 0 {
		return d.keeper(), " --at " + pointInTime
	}
	return d.member(), ""
}

func drawPrimary(d drawer) string {
	n := d.secondary()
	if d.rng.IntN(5) == 0 {
		return fmt.Sprintf("%s: pause-fetch r\n%[1]s: primary r --force", n)
	}
	return n + ": primary r"
}

func drawFailover(d drawer) string {
	p, n := d.primary().name, d.secondary()
	switch d.rng.IntN(6) {
	case 0:
		return n + ": failover r" + d.pick("", " --admit-clients")
	case 2:
		return fmt.Sprintf("%s %s\n%s\nfail-over %s", d.pick("fill", "hide"), p, d.write(), n)
	case 3:
		return d.syncFailover(p, n)
	case 1: // both sides write
		return fmt.Sprintf("isolate %s\nfail-over %s\n%s\nnote %s\nmend", p, n, d.write(), d.unique("@t"))
	}
	return fmt.Sprintf("stop %s\nfail-over %s", p, n)
}

func drawLeave(d drawer) string {
	if len(d.members()) < 3 {
		return ""
	}
	return fmt.Sprintf("%s: down r\n%[1]s: leave-resource r", d.secondary())
}

func drawJoin(d drawer) string {
	return d.join(d.nodeWith(func(n *node) bool { return !n.isMember() }))
}

// join lets a node join with new disks.
func (d drawer) join(n string) string {
	if n == "" {
		return ""
	} else if d.rng.IntN(2) == 0 {
		return n + ": join-resource r --pool default"
	}
	text := n + ": join-resource r " + d.unique("/dev/disk")
	for _, v := range d.layout().Volumes()[1:] {
		text += " " + v.Name + "=" + d.unique("/dev/disk")
	}
	return text
}

func drawRemoveNode(d drawer) string {
	for _, n := range d.w.nodes {
		if x := d.machines[n]; x.stopped && !x.removed && n != d.primary() && d.steady() && len(d.members()) > 1 {
			return fmt.Sprintf("%s: leave-cluster --host=%s --force", d.primary().name, n.name)
		}
	}
	return ""
}

func drawMove(d drawer) string {
	if to := d.nodeWith(func(n *node) bool { return !n.isMember() }); to != "" {
		return fmt.Sprintf("%s: move r %s %s", d.member(), d.member(), to) + d.pick("", " --force")
	}
	return ""
}

func drawEvacuate(d drawer) string {
	line := d.member() + ": evacuate " + d.member()
	return line + d.pick("", " --force") + d.pick("", "\n"+line+" --lift")
}

// drawSetCopies often lets a node be away for longer than the wish allows. That node can return during the copy.
func drawSetCopies(d drawer) string {
	line := fmt.Sprintf("%s: set-copies r %d", d.member(), max(1, len(d.members())+[]int{-1, 0, 0, 1}[d.rng.IntN(4)]))
	if d.rng.IntN(3) == 0 {
		return line + d.pick("", " --force", " --replace-after 0")
	}
	return fmt.Sprintf("%s --replace-after 5s\n%s %s\n%s\nsleep %s", line, d.pick("stop", "isolate"),
		d.pick(d.secondary(), d.member()), d.write(), d.pick("8s", "15s")) + d.pick("", "\nmend")
}

func drawResize(d drawer) string {
	v := d.volume()
	text := fmt.Sprintf("%s: resize %s %d", d.primary().name, volume.DeviceName(res, v.Name), v.Size+2*blockSize)
	if d.layout().IsPlain() && d.rng.IntN(4) == 0 {
		text += " --keep-content"
	}
	return text
}

// drawAddVolume gives a member a disk that it lacks, or adds a volume, mostly with disks for all members.
func drawAddVolume(d drawer) string {
	for _, n := range d.members() {
		for _, v := range n.layout().Volumes() {
			if diskstate.VolumeDisk(n.snapshot(), res, n.name, v).Path == "" {
				return fmt.Sprintf("%s: add-volume r %s %s", n.name, v.Name, d.unique("/dev/disk"))
			}
		}
	}
	p, name := d.primary(), d.pick("wal", "wal", "index")
	if t := p.snapshot(); t == nil || d.layout().SizeOf(name) > 0 {
		return ""
	} else if schema.Placed.Of(res).Exists(t) && d.rng.IntN(2) == 0 {
		return fmt.Sprintf("%s: add-volume r %s --size 72K", p.name, name)
	}
	disk := d.unique("/dev/disk")
	text := fmt.Sprintf("%s: add-volume r %s %s 72K", p.name, name, disk)
	for _, n := range d.members() {
		if n != p && d.rng.IntN(5) > 0 {
			text += fmt.Sprintf("\n%s: add-volume r %s %s", n.name, name, disk)
		}
	}
	return text
}

func drawRemoveVolume(d drawer) string {
	if v := d.volume(); v.Name != volume.First {
		return d.primary().name + ": remove-volume r " + v.Name
	}
	return ""
}

func drawSnapshot(d drawer) string {
	n, at := d.localPointInTime()
	name := d.unique("s")
	text := fmt.Sprintf("%s: snapshot r %s%s", n, name, at)
	if d.rng.IntN(3) == 0 {
		text += fmt.Sprintf(" --writable\nwrite-snapshot %s %s %d", n, name, d.rng.IntN(16))
	}
	return text
}

func drawSnapshotDelete(d drawer) string {
	if on, name := d.liveSnapshot(); name != "" {
		return on + ": snapshot-delete r " + name
	}
	return ""
}

func drawMark(d drawer) string {
	if name := d.pick(slices.Sorted(maps.Keys(d.marks))...); name != "" && d.rng.IntN(8) == 0 {
		return d.member() + ": mark r " + name + " --delete"
	}
	return d.member() + ": mark r " + d.unique("m")
}

func drawRewind(d drawer) string {
	if _, name := d.liveSnapshot(); name != "" && d.rng.IntN(2) == 0 {
		return d.primary().name + ": rewind r --to " + name
	}
	if pointInTime := d.pointInTime(); pointInTime != "" {
		return d.primary().name + ": rewind r --to " + pointInTime
	}
	return ""
}
