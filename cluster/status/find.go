package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/internal/admission/trust"
	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// finder searches for the conditions of one resource on one host, in the order in which they should be repaired.
type finder struct {
	c        *Context
	r        *Report
	findings []Finding
	// explained: a cause of the replication problem was found. Its effects are left out.
	explained bool
	reported  map[string]bool // members whose silence was reported, and links whose meaning was
}

// Findings returns the conditions of a resource, the one to repair first at the beginning: the worst one, and of equal
// ones the cause. The list is never empty. NodeFindings has the conditions that concern all resources.
func (c *Context) Findings(r *Report) []Finding {
	x := &finder{c: c, r: r, reported: make(map[string]bool)}
	x.broken(r.Broken)
	if x.membership() || x.daemon() {
		if x.unserved() {
			sortFindings(x.findings)
		}
		return x.findings
	}
	if x.lastCopy() {
		return x.findings
	}
	causes := []func() bool{x.replacedMachine, x.sizeMissing, x.olderRelease, x.primaryDisk, x.disk, x.otherDisk,
		x.split, x.otherVolumes, x.beforeGap, x.noSuchPrimary, x.logDamage, x.emergency, x.protectionHolds}
	if Unconfirmed(c.Tree, r.Resource, r.Host) { // its links describe an earlier installation
		causes = []func() bool{x.replacedMachine, x.split, x.noSuchPrimary}
	}
	for _, find := range causes {
		if find() {
			x.explained = true
		}
	}
	x.role()
	x.growth()
	if !x.explained {
		x.replication()
	}
	x.volumeDisks(r.Host)
	x.device()
	x.replicas()
	x.syncMode()
	x.offerPartialCopy()
	x.historyUnknown() // after the silence of a member that could explain it
	x.messages()
	x.amounts()
	x.placement()
	x.snapshots()
	x.past()
	x.verify()
	x.copies()
	x.unserved()
	if len(x.findings) == 0 {
		x.noProblem()
	}
	sortFindings(x.findings)
	return x.findings
}

func (x *finder) add(name, link string, values ...string) *Finding {
	x.findings = append(x.findings, x.c.newFinding(x.r.Host, name, link, values...))
	return &x.findings[len(x.findings)-1]
}

// worse raises the severity of a finding.
func (f *Finding) worse(s Severity) *Finding {
	f.Severity = max(f.Severity, s)
	return f
}

func (x *finder) res() symlinktree.Resource { return symlinktree.Resource(x.r.Resource) }
func (x *finder) isDesignated() bool        { return x.r.Role == "Primary" || x.c.Designated() == x.r.Host }

func (x *finder) membership() bool {
	r := x.r
	if x.leftCluster() {
		return true
	}
	switch r.Kind {
	case "guest":
		x.add("guest", schema.Device.Of(x.res(), x.r.Host).Path, "disks", x.c.joinWords(r.Host))
	case "none":
		if x.placement() {
			break
		}
		x.add("outsider", "", "members", words(r.Members), "disks", x.c.joinWords(r.Host))
	default:
		return false
	}
	return true
}

// leftCluster reports whether the host is not a member of the cluster any more.
func (x *finder) leftCluster() bool {
	hosts := Hosts(x.c.Tree)
	if !schema.Address.Of(x.r.Host).Read(x.c.Tree).Deleted || len(hosts) == 0 {
		return false
	}
	x.add("not-in-cluster", "", "peer", hosts[0], "addr", schema.Address.Of(hosts[0]).Get(x.c.Tree), "root", cmp.Or(x.c.Root, "/mars"))
	return true
}

func (x *finder) daemon() bool {
	f := x.c.daemon(x.r.Host)
	if f == nil {
		return false
	}
	x.findings = append(x.findings, *f)
	if d := x.r.Disk; d.Present != nil && !*d.Present {
		x.add("disk-missing", schema.Disk.Of(x.res(), x.r.Host).Path)
	}
	return true
}

// daemon returns the condition of marsd on host; nil if it is alive.
func (c *Context) daemon(host string) *Finding {
	link := schema.Time.Of(host).Path
	own := host == c.Node
	for _, h := range []string{c.Node, host} { // a node that cannot store changes knows nothing of the others
		if f := c.treeFinding(h, "tree-unwritable", h); f != nil && !c.Contact(h).Ended {
			return f
		}
	}
	var f Finding
	switch k := c.Contact(host); {
	case c.isNew(host):
		f = c.newFinding(host, "daemon-awaited", link)
	case !k.Heard:
		f = c.newFinding(host, "daemon-never", link)
	case k.Ended:
		f = c.newFinding(host, "daemon-stopped", schema.Alive.Of(host).Path)
	case own && k.Silence > FreshAge || k.Silence >= c.Window:
		f = c.newFinding(host, "daemon-silent", link, "age", HumanSeconds(k.Silence.Seconds()))
		f.worse(c.limits().Silent.Rising(k.Silence.Seconds()))
	default:
		return nil
	}
	return &f
}

// role reports a designated primary that is not primary yet, and a primary that is not designated.
func (x *finder) role() {
	r := x.r
	switch r.Role {
	case "ForcedPrimary":
		for _, other := range r.ActualPrimaries {
			if other != r.Host {
				x.otherPrimary(other)
			}
		}
	case "RemainsPrimary":
		x.remainsPrimary()
	case "NotYetPrimary":
		if !x.explained {
			x.notYetPrimary()
		}
	default:
		if r.DesignatedPrimary == nil && !x.explained && !x.lastPrimaryInUse() {
			x.noPrimary()
		}
	}
}

// noPrimary reports that no host is designated. A member that lacks a volume cannot become primary, so it names another.
func (x *finder) noPrimary() {
	host := x.r.Host
	if Unsynced(x.c.Tree, x.res(), host) != nil || x.c.Lacking(host) != nil || trust.IsBackup(x.c.Tree, host) {
		if last := schema.LastPrimary.Of(x.res()).Get(x.c.Tree); x.c.Split().Found && slices.Contains(x.r.Members, last) {
			host = last // it can go on with its own branch
		}
		host = cmp.Or(x.c.soundCopy(x.r.Host), host)
	}
	x.add("no-primary", schema.Primary.Of(x.res()).Path, "host", host)
}

// otherPrimary reports, to the designated primary, another actual primary. If that is silent, its last state may be
// outdated.
func (x *finder) otherPrimary(other string) {
	if x.secretDiffers(other) || x.reported[other] {
		return
	}
	if k := x.c.Contact(other); !k.Within(FreshAge+time.Second) || x.c.checkConnection(x.c.Node, other).reason != "" {
		x.reported[other] = true
		x.addUnreachable("old-primary-silent", other, "age", HumanSeconds(k.Silence.Seconds())).worse(
			x.c.limits().Silent.Rising(k.Silence.Seconds()))
		return
	}
	x.add("several-primaries", schema.Primary.Of(x.res()).Path, "primaries", words(x.r.ActualPrimaries), "other", other,
		"command", x.releaseCommand(x.c.Report(other)))
}

// remainsPrimary reports that another host, or none, is designated now.
func (x *finder) remainsPrimary() {
	r, designated := x.r, x.c.Designated()
	switch {
	case slices.Contains(r.ActualPrimaries, designated):
		if r.Device.OpenCount > 0 || !x.explained {
			x.add("several-primaries", schema.Primary.Of(x.res()).Path, "primaries", words(r.ActualPrimaries),
				"other", r.Host, "command", x.releaseCommand(r))
		}
	case r.Device.OpenCount == 0 && designated != "":
		x.add("primary-retires", schema.IsPrimary.Of(x.res(), x.r.Host).Path, "host", designated, "other", r.Host)
	case r.Device.OpenCount == 0:
		x.noPrimary()
	default:
		x.add("remains-primary", schema.OpenCount.Of(x.res(), x.r.Host).Path, "opens", fmt.Sprint(r.Device.OpenCount),
			"command", closeCommand(r))
	}
}

// lastPrimaryInUse reports that no host is designated, and that none can become primary until the device of the last
// primary is closed.
func (x *finder) lastPrimaryInUse() bool {
	for _, other := range x.r.ActualPrimaries {
		if r := x.c.Report(other); r.Device.OpenCount > 0 && x.c.Alive(other) {
			x.add("remains-primary", schema.OpenCount.Of(x.res(), other).Path, "host", other, "member", other,
				"opens", fmt.Sprint(r.Device.OpenCount), "command", closeCommand(r))
			return true
		}
	}
	return false
}

// notYetPrimary reports why the designated host is not primary yet. The old primary has to end first.
func (x *finder) notYetPrimary() {
	r := x.r
	for _, other := range r.ActualPrimaries {
		if other == r.Host {
			continue
		}
		if opened := schema.OpenCount.Of(x.res(), other); opened.Get(x.c.Tree) != 0 {
			x.add("primary-in-use", opened.Path, "other", other, "command", closeCommand(x.c.Report(other)))
			return
		}
		x.add("primary-retires", schema.IsPrimary.Of(x.res(), other).Path, "other", other)
		return
	}
	if x.primaryLacksVolume() {
		x.explained = true
		return
	}
	if r.Sync.Rest > 0 {
		hint, command, at := "", "marsadm primary "+r.Resource, x.c.soundCopy(r.Host)
		if at == "" { // an unreachable member can have one
			at, _, _ = FullestCopy(x.c.Tree, x.res(), r.Host)
		}
		if at == "" {
			hint = ". No member has a complete copy. If none will come back, marsadm fake-sync " + r.Resource +
				" accepts this one without what it lacks"
			command, at = "marsadm view "+r.Resource, r.Host
		}
		x.add("primary-syncing", schema.SyncStatus.Of(x.res(), x.r.Host).Path, "left", HumanNumber(float64(r.Sync.Rest)),
			"hint", hint, "command", command, "at", at)
		x.explained = true
		return
	}
	reason := quote(x.message(message.KeyPrimary))
	if left := r.Fetch.Rest + r.Replay.Rest; left > 0 {
		reason = ": it replays " + HumanNumber(float64(left)) + " of log"
	}
	x.add("primary-recovering", schema.IsPrimary.Of(x.res(), x.r.Host).Path, "reason", reason)
}

func (x *finder) noSuchPrimary() bool {
	r := x.r
	members := slices.DeleteFunc(slices.Clone(r.Members), func(m string) bool { return trust.IsBackup(x.c.Tree, m) })
	if r.DesignatedPrimary == nil || slices.Contains(members, *r.DesignatedPrimary) {
		return false
	}
	last := schema.LastPrimary.Of(x.res()).Get(x.c.Tree)
	if !slices.Contains(members, last) {
		last = x.c.orderingHost(r.Host, members)
	}
	x.add("no-such-primary", schema.Primary.Of(x.res()).Path, "members", words(members), "last", last)
	return true
}

// longRequest is how long a request of the device may take without a warning, at most.
const longRequest = 10 * time.Second

func (x *finder) device() {
	d := x.r.Device
	if d.Error != 0 {
		x.add("device-failed", schema.LogError.Of(x.res(), x.r.Host).Path, "device", d.Path, "error", ErrnoText(fmt.Sprint(d.Error)))
	}
	refused := schema.RefusedClients.Of(x.res(), x.r.Host)
	if names, ok := refused.Lookup(x.c.Tree); ok && d.Present {
		x.add("clients-refused", refused.Path, "clients", names)
	}
	if d.Users != nil && schema.HasSwap(*d.Users) {
		x.add("swap-on-device", schema.DeviceUsers.Of(x.res(), x.r.Host).Path, "device", d.Path)
	}
	if d.InFlight > 0 && d.CompletionAge != nil && *d.CompletionAge >= min(x.c.Window, longRequest).Seconds() {
		x.add("device-hangs", schema.SlowRequest.Of(x.res(), x.r.Host).Path, "device", d.Path,
			"count", fmt.Sprint(d.InFlight), "age", HumanSeconds(*d.CompletionAge)).
			worse(x.c.limits().Silent.Rising(*d.CompletionAge))
	}
}

// messages adds the messages of marsd that no finding covers.
func (x *finder) messages() {
	for _, m := range x.r.Messages {
		if m.Level == "info" || m.Key == message.KeyDisk && x.diskFault(x.r.Host) != "" || x.isCovered(m) {
			continue
		}
		f := x.add("message", x.source().Link(m.Key), "key", m.Key, "text", m.Text)
		if m.Level == "error" {
			f.worse(Critical)
		}
	}
}

// isCovered reports whether a finding says the same as a message of marsd. A finding that quotes a message needs an
// entry in coveredBy.
func (x *finder) isCovered(m MessageReport) bool {
	if strings.HasSuffix(m.Key, "-space-low") && schema.SpaceLevel.Of(x.r.Host).Get(x.c.Tree) > 0 {
		return true // NodeFindings has emergency-level
	}
	return slices.ContainsFunc(x.findings, func(f Finding) bool {
		return slices.ContainsFunc(coveredBy[m.Key], func(name string) bool { return strings.HasPrefix(f.Name, name) })
	})
}

func (x *finder) noProblem() {
	r := x.r
	if r.Role != "Primary" {
		x.add("secondary-fine", schema.Replay.Of(x.res(), x.r.Host).Path)
		return
	}
	use := "not in use"
	if r.Device.OpenCount > 0 {
		use = "in use"
		if r.Device.MountPoint != "" {
			use = "mounted on " + r.Device.MountPoint
		}
	}
	f := x.add("primary-fine", schema.IsPrimary.Of(x.res(), x.r.Host).Path, "device", r.Device.Path, "use", use)
	if r.Volumes != nil {
		f.Problem = "no problem: " + r.Host + " is primary, and the devices of its volumes are ready. In use: " + words(volumesInUse(r))
	}
}

// source returns the source of the messages about the resource and the host of the report.
func (x *finder) source() message.Source { return message.Of(x.res(), x.r.Host) }

// message returns the first message of marsd that exists with one of the keys.
func (x *finder) message(keys ...string) message.Message {
	for _, key := range keys {
		if m := x.source().Get(x.c.Tree, key); m.Text != "" {
			return m.Message
		}
	}
	return message.Message{}
}

// quote returns the text of a message after a colon; empty if there is none.
func quote(m message.Message) string {
	if m.Text == "" {
		return ""
	}
	return ": " + m.Text
}

// releaseCommand returns the command after which a device that should not exist is gone.
func (x *finder) releaseCommand(r *Report) string {
	if r.Device.OpenCount == 0 {
		return "marsadm wait-resource " + x.r.Resource + " is-primary-off"
	}
	return closeCommand(r)
}

// closeCommand returns the command that ends the use of the devices of a report, or shows their users.
func closeCommand(r *Report) string {
	var commands []string
	for _, v := range slices.Backward(r.Volumes) { // a later volume is often mounted inside an earlier one
		if v.OpenCount > 0 {
			commands = append(commands, closeDevice(DeviceReport{Path: v.Device, Socket: v.Socket, MountPoint: v.MountPoint}))
		}
	}
	return cmp.Or(strings.Join(commands, "; "), closeDevice(r.Device))
}

func closeDevice(d DeviceReport) string {
	switch {
	case d.MountPoint != "":
		return "umount " + d.MountPoint
	case d.Socket != nil:
		return "ss -xp src " + *d.Socket
	}
	return "umount " + d.Path
}

func words(list []string) string {
	if len(list) == 0 {
		return "(none)"
	}
	return strings.Join(list, " ")
}

func remaining(p ProgressReport) string {
	if p.Remaining == nil {
		return ", no progress at the moment"
	}
	text := ", about " + HumanSeconds(*p.Remaining)
	if p.Rate > 0 {
		text += " at " + HumanNumber(float64(p.Rate)) + "/s"
	}
	return text
}
