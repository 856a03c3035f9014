package sim

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/archive"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/logfile"
)

// This file checks P22 for snapshots and the past: what a member could open, some member still can, unless a fault has
// hit it, a command with consent has named it as lost, or it has expired. It checks the same for the writes and the
// disks that a command discards, and that the ordinary ways need no consent.

// asset is a snapshot by its name, or a position of the past.
type asset struct {
	snapshot string
	at       logfile.Position
}

func (a asset) String() string {
	if a.snapshot != "" {
		return "the snapshot " + a.snapshot
	}
	return fmt.Sprint("the moment ", a.at)
}

// holdings is what a member can open. A stopped node keeps its holdings.
type holdings struct {
	snapshots []string
	line      timeline.Timeline
}

// assets returns each asset with the time from which its age counts; zero if it does not expire.
func (h holdings) assets() map[asset]time.Time {
	all := map[asset]time.Time{}
	for _, name := range h.snapshots {
		all[asset{snapshot: name}] = time.Time{}
	}
	for _, mark := range h.line.RestorePoints {
		all[asset{at: mark.At}] = mark.Time
	}
	for _, p := range h.line.Points {
		for _, seg := range p.Log {
			if seg.Length() > 0 {
				all[asset{at: logfile.Position{Log: seg.Log, Offset: seg.End}}] = seg.Last
			}
		}
	}
	return all
}

func (h holdings) has(a asset) bool {
	if a.snapshot != "" {
		return slices.Contains(h.snapshots, a.snapshot)
	}
	_, kept := h.line.Cut(a.at)
	return kept || slices.ContainsFunc(h.line.RestorePoints, func(m timeline.RestorePoint) bool { return m.At == a.at })
}

// lagsBefore reports whether replay is going to add a moment to the timeline.
func (h holdings) lagsBefore(a asset) bool {
	return a.snapshot == "" && h.line.Growing() && extent.After(a.at, h.line.Points[len(h.line.Points)-1].End().At)
}

// assetState is what the model knows about an asset.
type assetState struct {
	holders []*node       // that have had it since the last check
	excused bool          // it may vanish
	written time.Time     // zero for a snapshot
	seen    time.Duration // when a node had it first
	mark    string        // that keeps it beyond the retention
	expired bool          // on one of the holders
}

// takeInventory notes what each node holds now.
func (m *model) takeInventory() {
	for _, n := range m.w.nodes {
		x, store := m.machines[n], m.store(n)
		if n.snapshot() != nil && !n.isMember() {
			x.holdings = holdings{line: timeline.Timeline{Policy: x.holdings.line.Policy}} // its moments may have expired
		} else if store != nil {
			x.holdings = holdings{line: snapshot.RecoveryWindowOf(store).Timeline()}
			for _, info := range store.List() {
				if info.Ended == "" && !snapshot.IsInternal(info.Name) && !info.Temporary {
					x.holdings.snapshots = append(x.holdings.snapshots, info.Name)
				}
			}
		}
		for a, written := range x.holdings.assets() {
			if m.assets[a] == nil {
				m.assets[a] = &assetState{written: written, seen: m.w.now()}
			}
		}
		for _, mark := range x.holdings.line.RestorePoints {
			m.assets[asset{at: mark.At}].mark = mark.Name
		}
	}
	for a, state := range m.assets {
		for _, n := range m.w.nodes {
			if m.machines[n].holdings.has(a) && !slices.Contains(state.holders, n) {
				state.holders = append(state.holders, n)
			}
		}
		state.expired = state.expired || (a.snapshot == "" && slices.ContainsFunc(state.holders, func(n *node) bool {
			keep := m.machines[n].holdings.line.Policy.Keep
			return keep > 0 && time.Since(state.written) >= keep
		}))
	}
}

// excuse lets the assets of a node vanish that match accepts.
func (m *model) excuse(n *node, match func(asset) bool) {
	for a, state := range m.assets {
		state.excused = state.excused || (slices.Contains(state.holders, n) && match(a))
	}
}

// noteNamedLosses excuses what a command with consent has named as lost, and what a command was meant to delete.
func (m *model) noteNamedLosses(c *command) {
	if c.declined() || (c.code == cli.ExitFailed && len(c.changed) == 0) {
		return
	}
	m.takeInventory()
	says := func(text string) bool { return c.consented && strings.Contains(c.text, text) }
	for _, n := range m.w.nodes {
		m.excuse(n, func(a asset) bool {
			if a.snapshot == "" {
				return says("loses the recovery window on "+n.name) || says("loses the discarded branch in the recovery window on "+n.name) ||
					(says("loses the restore points") && slices.Contains(strings.Fields(c.text), m.assets[a].mark)) ||
					(n == c.on && ((c.args[0] == "set-retention" && c.has("0")) || (c.forcesPolicy() && (c.has("off") || c.has("off,")))))
			}
			if c.args[0] == "rewind" && c.code != cli.ExitDone && strings.HasPrefix(a.snapshot, "before-rewind-") && m.assets[a].seen >= c.began {
				return true // marsd undoes the rewind after the command has ended, so the device has that content again
			}
			return (says(" "+a.snapshot) && (says("loses the snapshots on "+n.name) || (n == c.on && says("are deleted with the replica")))) ||
				(c.args[0] == "snapshot-delete" && c.has(a.snapshot))
		})
	}
}

// checkAssets: no asset has vanished without an excuse. It waits for the running commands, which can still name a loss.
func (m *model) checkAssets() {
	m.takeInventory()
	if m.pending(func(c *command) bool { return !c.judged }) != nil {
		return
	}
	for _, a := range slices.SortedFunc(maps.Keys(m.assets), func(a, b asset) int { return strings.Compare(a.String(), b.String()) }) {
		state := m.assets[a]
		before := state.holders
		state.holders = slices.DeleteFunc(slices.Clone(before), func(n *node) bool { return !m.machines[n].holdings.has(a) })
		if state.expired && len(state.holders) < len(before) {
			m.demanded["expired moment"]++
		}
		if len(state.holders) > 0 {
			state.expired = false
			continue
		}
		delete(m.assets, a)
		if (state.expired && state.mark == "") || slices.Contains(m.pointsInTime.unmarked, state.mark) {
			continue
		}
		hit := slices.ContainsFunc(before, func(n *node) bool { return m.machines[n].corrupted })
		if !state.excused && !hit && !m.archived(a) &&
			!slices.ContainsFunc(m.w.nodes, func(n *node) bool { return m.machines[n].holdings.lagsBefore(a) }) {
			m.w.violation("P22", "no member has %v any more, which %s had, and no command with consent has named that loss", a, before[0].name)
		}
	}
}

// archived reports whether the archive has a moment. Then a member that leaves does not lose it.
func (m *model) archived(a asset) bool {
	if a.snapshot != "" {
		return false
	}
	target := m.openTarget(archiveTarget)
	return (target == nil && m.mendServer != nil) ||
		(target != nil && slices.ContainsFunc(target.Chains, func(c *archive.Chain) bool { return c.Has(a.at.String()) }))
}

// followMovedSnapshots lets the checks of a snapshot go on where a move has taken it.
func (m *model) followMovedSnapshots() {
	for id, kept := range m.snapshots {
		if m.machines[id.on].holdings.has(asset{snapshot: id.name}) {
			continue
		}
		for _, n := range m.w.nodes {
			if to := (snapshotName{n, id.name}); m.machines[n].holdings.has(asset{snapshot: id.name}) && m.snapshots[to] == nil {
				m.snapshots[to] = kept
				delete(m.snapshots, id)
			}
		}
	}
}

// stakes is what the model knows at the start of a command about its need for consent.
type stakes struct {
	hadAssets bool     // its node had snapshots or a recovery window
	ordinary  string   // why it needs no consent; "": it may need it
	foreign   []string // disks with other data that it overwrites
	onlyHere  string   // a written block that no other member has, and that it discards
	missed    *version // of a stopped primary, which no running member has followed to its end
}

// noteStakes fills in the stakes of a command that is about to start.
func (m *model) noteStakes(c *command) {
	held := m.machines[c.on].holdings
	c.hadAssets = len(held.snapshots) > 0 || len(held.line.Points) > 0 || len(held.line.RestorePoints) > 0
	if !c.alone || c.on.snapshot() == nil || c.host() != c.on.name {
		return
	}
	switch verb := c.args[0]; {
	case verb == "create-resource":
		c.ordinary = "it creates a resource"
	case !c.has(string(res)):
	case verb == "join-resource", verb == "add-volume":
		m.noteDisks(c)
	case verb == "invalidate", verb == "leave-resource":
		c.onlyHere = m.writeOnlyOn(c.on)
	case verb == "failover" && m.losesOnlyLag():
		c.ordinary = "the members have followed the primary until it stopped"
	case verb == "failover":
		c.missed = m.missedVersion()
	}
}

// noteDisks tells empty and former disks from those with foreign data. The primary adopts the disk of a new volume.
func (m *model) noteDisks(c *command) {
	t := c.on.storedTree()
	adopts := c.args[0] == "add-volume" && schema.Layout.Of(res).Get(t).SizeOf(c.volume()) == 0
	linked := slices.Collect(maps.Values(disksOf(t, c.on))) // also by a killed command
	harmless := true
	for _, arg := range c.args {
		_, name, isDisk := strings.Cut(arg, "/dev/")
		if !isDisk || adopts {
			continue
		}
		data, err := c.on.files().ReadFile("/dev/" + name)
		switch content := string(data); {
		case err != nil || m.faulty(c.on):
			harmless = false
		case strings.Trim(content, "\x00") == "", content == m.machines[c.on].formerDisks[arg]:
		case content == c.on.newDisk(name) && !slices.Contains(linked, "/dev/"+name):
			harmless = false
			c.foreign = append(c.foreign, "/dev/"+name)
		default:
			harmless = false
		}
	}
	if harmless {
		c.ordinary = "it overwrites no other data"
	}
}

// noteFormerDisks notes the content of the retired disks with which a member has left.
func (m *model) noteFormerDisks(n *node, disks map[string]string) {
	x := m.machines[n]
	x.formerDisks = map[string]string{}
	for name, disk := range disks {
		arg := disk
		if name != volume.First {
			arg = name + "=" + disk
		}
		if !m.faulty(n) {
			x.formerDisks[arg] = string(x.retired[disk])
		}
	}
}

// writeOnlyOn returns a block that a member has written on a lost branch, and that no other member has or will replay;
// "" if the model knows none.
func (m *model) writeOnlyOn(n *node) string {
	rejoins := m.auto.last != 0 || m.pending(func(c *command) bool { return c.args[0] == "failback" }) != nil // marsd can be faster
	if rejoins || m.anyFault() || m.device(m.latest) == nil || n.get(schema.Primary.Of(res).Path) != m.latest.name {
		return ""
	}
	newest := ""
	for _, block := range m.lostWrites(n) {
		if newest == "" || writeNumber(block) > writeNumber(newest) {
			newest = block
		}
	}
	for _, o := range m.members() {
		if o == n || newest == "" || o.isLevel(res, m.latest) { // such a member never replays the lost branch
			continue
		}
		if len(m.lostWrites(o)) > 0 {
			return ""
		}
		for _, log := range logs(o.files()) {
			if bytes.Contains(log, []byte(newest)) {
				return ""
			}
		}
	}
	return newest
}

// losesOnlyLag reports whether the stop of the primary is all that has happened since the cluster was at rest.
func (m *model) losesOnlyLag() bool {
	h := &m.health
	return m.machines[m.primary()].stopped && m.faults == h.restFaults+1 && h.last == h.restLast && !m.hasVoters
}

// longestLag is how long a member can miss the log of the primary before that is more than an ordinary lag.
const longestLag = 3 * time.Second

// fetching tells for how long a member has been stopped or paused beside a primary with a device.
type fetching struct {
	interrupted  bool
	since, until time.Duration
}

// noteFetching notes which members do not fetch the log of the primary.
func (m *model) noteFetching() {
	if !m.steady() {
		return
	}
	for n, x := range m.machines {
		paused := n.snapshot() != nil && n.isMember() && !schema.Connect.Of(res, n.name).Get(n.snapshot())
		switch {
		case (!x.stopped && !paused) || !m.onlyStops():
			x.fetching = fetching{}
		case x.fetching.interrupted:
			x.fetching.until = m.w.now()
		default:
			x.fetching = fetching{true, m.w.now(), m.w.now()}
		}
	}
}

// missedVersion returns the last version of a stopped primary if each running member has missed more than the lag; else
// nil. Voters and the synchronous mode have their own rules.
func (m *model) missedVersion() *version {
	p := m.primary()
	hasFollowed := func(n *node) bool {
		f := m.machines[n].fetching
		return f.until-f.since < longestLag || n.inModeSync() || n.get(schema.Primary.Of(res).Path) != p.name
	}
	if !m.machines[p].stopped || !m.onlyStops() || m.hasVoters || slices.ContainsFunc(m.members(), hasFollowed) {
		return nil
	}
	return m.heads[p]
}

// checkConsent: a command asks for no consent on an ordinary way, and has got consent for each loss, which it names.
func (m *model) checkConsent(c *command) {
	if c.ordinary == "" && c.valid && c.undisturbed && m.health.faultAt < c.began && !m.mayDiscard(c) {
		c.ordinary = "the cluster is healthy"
	}
	if c.ordinary != "" && c.request != "" && c.alone && c.faults == m.faults {
		m.w.violation("ordinary", "%q asks for consent, although %s: %s", c, c.ordinary, c.request)
	}
	if c.code != cli.ExitDone || !c.alone {
		return
	}
	for _, disk := range c.foreign {
		m.demandConsent(c, "the data on "+disk, regexp.QuoteMeta(disk)+" has .* overwrites")
	}
	if c.onlyHere != "" {
		m.demandConsent(c, describeBlock(c.onlyHere),
			fmt.Sprintf("only %s has will be lost|no other member has .* that %[1]s has|%[1]s may have unlogged writes", c.on.name))
	}
	if c.missed != nil && m.device(c.on) != nil && m.heads[c.on] != nil && m.difference(c.missed.state, m.heads[c.on].state) != "" {
		m.demandConsent(c, c.missed.String(), "reverts to a pre-resync snapshot|can lack more of the writes of "+c.primary.name)
	}
}

// mayDiscard reports whether a command can need consent in a healthy cluster.
func (m *model) mayDiscard(c *command) bool {
	switch c.args[0] {
	case "join-resource", "add-volume": // noteDisks decides
		return true
	case "invalidate", "leave-resource":
		return c.hadAssets || len(m.rotten) > 0
	case "drain": // the archive can stall without these nodes
		return c.on.knowsPolicy()
	}
	return m.mendServer != nil
}

// demandConsent judges a command that has lost something. Its output has to match pattern, as does its request for
// consent.
func (m *model) demandConsent(c *command, lost, pattern string) {
	names := regexp.MustCompile(pattern).MatchString
	m.demanded["consent to "+c.args[0]]++
	if !c.consented {
		m.w.violation("unasked", "%q has lost %s without consent: %s", c, lost, c.text)
	} else if !names(c.text) || (c.request != "" && !names(c.request)) {
		m.w.violation("unnamed", "%q has lost %s, and does not name that: %s", c, lost, strings.TrimSpace(c.request+"\n"+c.text))
	}
}

// declinable matches the drawn commands whose refusal leaves the following steps possible.
var declinable = regexp.MustCompile(`^[a-e]: (invalidate|leave-resource|join-resource|add-volume|failover|set-protection|mark) `)

// varyConsent lets the administrator decline some of the drawn steps, and join with some empty disks. It has its own
// random numbers, so that a seed keeps its other steps.
func (m *model) varyConsent(steps []string) []string {
	rng := rand.New(rand.NewPCG(m.scenario.seed, uint64(len(m.scenario.steps))))
	for i, line := range steps {
		switch x := rng.IntN(8); {
		case x < 2 && declinable.MatchString(line):
			steps[i] = "decline " + line
		case x < 4 && strings.Contains(line, ": join-resource "):
			steps[i] = strings.ReplaceAll(line, "/dev/disk", "/dev/empty")
		}
	}
	return steps
}
