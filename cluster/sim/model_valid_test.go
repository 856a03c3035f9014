package sim

import (
	"slices"
	"strconv"
	"strings"

	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/pool"
	"mars/cluster/status"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
)

// This file checks that a valid command succeeds in a healthy cluster. The preconditions are those of the manual. They
// use no rule of marsadm, and not the text of its refusal.

// contract says when a command has to succeed in a healthy cluster.
type contract struct {
	verbs  string
	valid  func(m *model, c *command) bool
	leaves condition // only a command that leaves the cluster healthy is also valid while a device is open
}

var contracts = []contract{
	{"up attach resume-fetch resume-sync resume-replay admit-clients verify-stop cron log-delete-all log-purge-all", byMember, healthy},
	{"backup", func(m *model, c *command) bool { return byMember(m, c) && !m.differs(c.on) }, healthy},
	{"set-rehearse", byMember, healthy},
	{"log-rotate", byPrimary, healthy},
	{"snapshot", canSnapshot, healthy},
	{"snapshot-delete", func(m *model, c *command) bool { return m.lists(c.on, c.args[2]) }, healthy},
	{"mark", func(m *model, c *command) bool {
		return byMember(m, c) && (c.has("--delete") || m.marks[c.args[2]] == nil)
	}, healthy},
	{"clone", canClone, healthy},
	{"set-retention", canSetRetention, healthy},
	{"set-archive", func(m *model, c *command) bool { return byMember(m, c) && (!c.has("off") || !c.on.knowsPolicy()) }, healthy},
	{"set-retention-wish set-archive-wish", canPolicy, healthy},
	{"archive", canUseArchive, healthy},

	{"primary failover", func(m *model, c *command) bool { return byMember(m, c) && !c.has("--force") }, converging},
	{"drain", canDrain, converging},
	{"failback", canMoveRoles, converging},
	{"invalidate", bySecondary, converging},
	{"join-resource", canJoin, converging},
	{"move", canMove, converging},
	{"evacuate", canEvacuate, converging},
	{"set-copies", canSetCopies, converging},
	{"resize", canResize, converging},
	{"remove-volume", func(m *model, c *command) bool { return byPrimary(m, c) && c.head.layout.SizeOf(c.volume()) > 0 }, converging},
	{"rewind", canRewind, converging},
	{"verify", func(m *model, c *command) bool {
		return byMember(m, c) && len(m.members()) > 1 && len(m.rotten) == 0 && !slices.Contains(m.spoiled, backupTarget)
	}, converging},
	{"set-sync-mode", func(m *model, c *command) bool { return byPrimary(m, c) && len(m.members()) > 1 }, converging},
	{"set-sync-durable", byPrimary, converging},
	{"set-voters", canSetVoters, converging},
	{"set-auto-failover", canSetAutoFailover, converging},
	{"open-device", func(m *model, c *command) bool { return !c.has("--migrate") }, converging},

	{"add-volume", canAddVolume, troubled}, // members can lack a disk
	{"down detach pause-fetch pause-sync pause-replay set-replay-delay", bySecondary, troubled},
	{"secondary set-resource-traffic-limit", byPrimary, troubled},
}

func contractOf(verb string) contract {
	for _, x := range contracts {
		if slices.Contains(strings.Fields(x.verbs), verb) {
			return x
		}
	}
	return contract{valid: func(*model, *command) bool { return false }}
}

// noteValid decides at the start of a command whether it has to succeed.
func (m *model) noteValid(c *command) {
	m.noteHealth()
	h, x := &m.health, contractOf(c.args[0])
	c.leaves = x.leaves
	switch {
	case !c.undisturbed || c.on.snapshot() == nil || m.serviceForbids(c):
	case m.continues(h.last, c):
		c.valid, c.leaves = true, min(x.leaves, converging)
	case h.condition == healthy && (!m.inUse() || x.leaves == healthy):
		c.valid = (c.has(string(res)) || slices.Contains([]string{"cron", "evacuate", "archive", "resize", "set-voters", "drain", "failback"}, c.args[0])) && x.valid(m, c)
	}
	h.last, h.condition, c.common = c, troubled, h.common
}

// continues reports whether a command repeats a valid one that was killed, or leaves the resource after a valid down.
func (m *model) continues(last, c *command) bool {
	if last == nil || !last.valid || !last.undisturbed || last.on != c.on || m.health.faultAt >= last.began || m.inUse() {
		return false
	}
	if last.code == cli.ExitDone {
		return last.args[0] == "down" && slices.Equal(c.args, []string{"leave-resource", string(res)}) && len(m.rotten) == 0
	}
	createsName := slices.Contains([]string{"snapshot", "mark"}, c.args[0]) // it can exist by now
	return last.killed && slices.Equal(last.args, c.args) && !createsName
}

// checkValid judges the exit code of a command that has ended.
func (m *model) checkValid(c *command) {
	if !c.valid || !c.undisturbed || m.mendServer != nil || m.health.faultAt >= c.began {
		return
	}
	switch {
	case c.code == cli.ExitDone:
		m.demanded[c.args[0]]++
		m.health.condition = c.leaves
		if c.args[0] == "mark" && !c.has("--delete") {
			m.owe(c.args[2])
		}
	case c.killed, c.pointInTime() != "" && !m.hasPointInTime(c): // the moment has expired meanwhile, or checkPointsInTime misses it
	case m.needsLostBlock(c), c.declined(): // checkConsent judges the request
	case c.code == cli.ExitSalvaged: // judge demands a cause
	default:
		m.w.violation("valid", "%q is valid, and fails in a healthy cluster: %s", c, c.text)
	}
}

func byMember(_ *model, c *command) bool    { return c.on.isMember() }
func byPrimary(m *model, c *command) bool   { return c.on == m.primary() }
func bySecondary(m *model, c *command) bool { return byMember(m, c) && !byPrimary(m, c) }

// hasPointInTime reports whether the moment of a command is listed where the command can get it.
func (m *model) hasPointInTime(c *command) bool {
	pointInTime := c.pointInTime()
	if c.args[0] != "rewind" {
		return pointInTime == "" || m.lists(c.on, pointInTime)
	}
	return slices.ContainsFunc(m.members(), func(n *node) bool { return m.lists(n, pointInTime) })
}

func canSnapshot(m *model, c *command) bool {
	return byMember(m, c) && m.store(c.on).Get(c.args[2]) == nil && m.hasPointInTime(c)
}

// canRewind: the past of a member whose copy has differed needs --force, and a sync mode waits for a member.
func canRewind(m *model, c *command) bool {
	return byPrimary(m, c) && m.hasPointInTime(c) && len(m.rotten) == 0 && (len(m.members()) > 1 || !m.flushWaits(c.on))
}

// withPool returns the nodes that can get new replicas.
func (m *model) withPool() []*node {
	return slices.DeleteFunc(slices.Clone(m.w.nodes), func(n *node) bool {
		return m.machines[n].removed || m.drained(n) || slices.ContainsFunc(m.w.nodes, func(o *node) bool {
			return o.snapshot() != nil && schema.Evacuated.Of(n.name).Get(o.snapshot())
		})
	})
}

// spareNodes returns the nodes that can get a further replica of the resource.
func (m *model) spareNodes() []*node { return slices.DeleteFunc(m.withPool(), (*node).isMember) }

func canClone(m *model, c *command) bool {
	exists := slices.ContainsFunc(m.w.nodes, func(n *node) bool { return n.get("resource-"+c.args[2]+"/size") != "" })
	nodes := m.withPool()
	return byMember(m, c) && m.hasPointInTime(c) && !exists && slices.Contains(nodes, c.on) && (len(nodes) > 1 || c.has("--copies=1"))
}

// canSetRetention: an archive or a wish needs the past, and a shorter span needs --force.
func canSetRetention(m *model, c *command) bool {
	return byMember(m, c) && (c.args[2] != "0" || (!c.on.archives() && !c.on.knowsPolicy())) && (c.has("--force") || c.args[2] == "1h")
}

func canUseArchive(m *model, c *command) bool {
	if c.has("prune") || c.has("check") { // both fail if the newest moment comes from a copy that has differed
		return m.openTarget(c.args[2]) != nil && !slices.Contains(m.spoiled, c.args[2]) && len(m.rotten) == 0
	}
	return byMember(m, c) && c.on.archives() && !m.differs(c.on)
}

// differs reports whether verify has found the copy of a member different after the step "rot". It gives no image then.
func (m *model) differs(n *node) bool {
	return len(m.rotten) > 0 && schema.Verified.Of(res, n.name).Get(n.snapshot()).Defect.Kind != ""
}

// canJoin: the command names a pool, or a disk of sufficient size for each volume.
func canJoin(m *model, c *command) bool {
	if c.has("--pool") {
		return slices.Contains(m.spareNodes(), c.on)
	}
	volumes := c.head.layout.Volumes()
	for i, v := range volumes {
		if len(c.args) != 2+len(volumes) || v.Size > scenarioDisk || (i > 0 && !strings.HasPrefix(c.args[2+i], v.Name+"=")) {
			return false
		}
	}
	return !byMember(m, c)
}

// canMoveFrom: only its own node can hand an archive over, and a copy that has differed can stop a move.
func canMoveFrom(m *model, c *command) bool {
	from := movedFrom(m, c)
	return from.isMember() && (!from.archives() || from == c.on || c.has("--force")) && len(m.rotten) == 0
}

func canMove(m *model, c *command) bool {
	return canMoveFrom(m, c) && len(c.args) > 3 && slices.Contains(m.spareNodes(), m.w.named(c.args[3]))
}

// canEvacuate leaves out a cluster that still has a clone.
func canEvacuate(m *model, c *command) bool {
	return c.has("--lift") || (canMoveFrom(m, c) && len(m.spareNodes()) > 0 && len(rules.Known(c.on.snapshot())) == 1)
}

func canSetCopies(m *model, c *command) bool {
	want, _ := strconv.Atoi(c.args[2])
	return byMember(m, c) && want <= len(m.members())+len(m.spareNodes())
}

// canResize: each disk outside of pools holds the new size. --keep-content takes neither pools nor further volumes.
func canResize(m *model, c *command) bool {
	want, _ := strconv.ParseInt(c.args[2], 10, 64)
	v, exists := c.head.layout.Find(c.volume())
	for _, n := range m.members() {
		if _, pooled := pool.NameOf(diskstate.VolumeDisk(n.snapshot(), res, n.name, v).Path); !pooled && want > scenarioDisk {
			return false
		}
	}
	return byPrimary(m, c) && exists && want >= v.Size &&
		(!c.has("--keep-content") || (c.head.layout.IsPlain() && !schema.Placed.Of(res).Exists(c.on.snapshot())))
}

// canAddVolume: the primary gets the disk from its pool exactly if it has its replica there.
func canAddVolume(m *model, c *command) bool {
	return byPrimary(m, c) && c.head.layout.SizeOf(c.volume()) == 0 && c.has("--size") == pool.IsMember(c.on.snapshot(), res, c.on.name)
}

// canSetVoters: no voter is gone for good, and the group ends only without automatic failover.
func canSetVoters(m *model, c *command) bool { return !m.anyRemoved() && !c.has("none") }

func canSetAutoFailover(m *model, c *command) bool {
	needsNoSpare := c.has("--min-copies=1") || c.has("off") || !c.on.inModeSync() || c.on.failoverSettings().Enabled()
	return byMember(m, c) && len(c.on.voters().Nodes) > 0 && !m.anyRemoved() && !c.has("--min-copies=2") && needsNoSpare
}

func (m *model) anyRemoved() bool {
	return slices.ContainsFunc(m.w.nodes, func(n *node) bool { return m.machines[n].removed })
}

// storedOn is allOn for the file system. The watcher of marsd can lack the last links of a command that has just ended.
func storedOn(n *node) bool {
	return !slices.ContainsFunc([]schema.Flag{schema.Attach, schema.Connect, schema.AllowSync, schema.AllowReplay}, func(sw schema.Flag) bool {
		text, _ := n.storedLink(sw.Of(res, n.name).Path)
		return !isOn(text)
	})
}

// joined: the node is a member, and all its switches are on. checkSettles demands the data.
func joined(m *model, c *command) {
	if c.undisturbed && (!c.on.isMember() || (c.valid && !storedOn(c.on))) {
		m.w.violation("done", "%q has succeeded, and %s is no member, or is switched off", c, c.on.name)
	}
}

// invalidated: a sync has begun, and no switch holds it back.
func invalidated(m *model, c *command) {
	if !c.undisturbed {
		return
	}
	n, t := m.w.named(c.host()), c.on.snapshot()
	synced := schema.SyncStatus.Of(res, n.name).Read(t).Stamp.Time()
	switchedOff := n == c.on && !storedOn(n) // another host gets its switches later
	if switchedOff || (status.Unsynced(t, res, n.name) == nil && synced.Before(m.w.begin.Add(c.began))) {
		m.w.violation("done", "%q has succeeded, and %s has begun no sync, or is switched off", c, n.name)
	}
}

// longVerbs are the commands that follow a drawn step "heal".
var longVerbs = strings.Fields("move move evacuate clone backup resize rewind rewind join-resource leave-resource invalidate " +
	"primary add-volume remove-volume remove-volume snapshot verify archive")

// healing sometimes draws the step "heal", and then three long operations. These steps lengthen the scenario, so that it
// has as many faults as without them.
func (d drawer) healing() (text string) {
	h := &d.health
	if h.toDraw == 0 {
		if d.rng.IntN(20) > 0 {
			return ""
		}
		h.toDraw, text = 3, "heal\n"+d.keptPointsInTime()
	} else {
		for h.toDraw--; text == ""; {
			text = d.vary(operations[d.pick(longVerbs...)].draw(d))
		}
		text += "\nheal" + d.pick("", "\n"+d.write())
	}
	d.scenario.length += 1 + strings.Count(text, "\n")
	return text
}
