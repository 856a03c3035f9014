package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/message"
	"mars/cluster/model/remote"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// finder searches for the conditions of one resource on one host, in the order in which they should be repaired.
type finder struct {
	*Finder
	c        *Context
	r        *Report
	reported map[string]bool // members whose silence was reported, and links whose meaning was
}

func newFinder(c *Context, r *Report) *finder {
	return &finder{&Finder{View: c.view(), Host: r.Host, Members: r.Members}, c, r, make(map[string]bool)}
}

// Findings returns the conditions of a resource, the one to repair first at the beginning: the worst one, and of equal
// ones the cause. The list is never empty. NodeFindings has the conditions that concern all resources.
func (c *Context) Findings(r *Report) []Finding { return newFinder(c, r).findings() }

func (x *finder) findings() []Finding {
	x.find()
	ReviseFailoverAdvice(x.Finder, x.r.AutoFailover)
	return x.c.excuseDrained(publicFindings(x.c.Res, x.Findings...))
}

func (x *finder) find() {
	r := x.r
	x.broken(r.Broken)
	if FindUnfinished(x.Finder) {
		x.daemon()
		x.unserved()
		Sort(x.Findings)
		return
	}
	explained := x.membership()
	if !explained {
		explained = x.daemon()
	}
	if explained {
		unserved := x.unserved()
		attached := x.attachments()
		if unserved || attached {
			Sort(x.Findings)
		}
		return
	}
	if FindLastCopy(x.Finder) || FindRemovedMember(x.Finder) {
		return
	}
	x.Explained = slices.Contains(x.causes(), true)
	FindAbsence(x.Finder)
	FindService(x.Finder, r.Service)
	x.role().Find()
	FindGrowth(x.Finder)
	if !x.Explained {
		x.replication()
	}
	FindVolumeDisks(x.Finder, r.Host, x.c.severalVolumes(r.Host))
	x.device()
	x.lostPrimary()
	x.replicas()
	x.syncMode()
	FindAutoFailover(x.Finder, r.AutoFailover)
	OfferDegradedCopy(x.Finder, x.c.designatedOrLast(), x.successor)
	x.historyUnknown() // after the silence of a member that could explain it
	x.messages(r.Messages, x.isCovered)
	x.amounts()
	FindPlacement(x.Finder)
	FindSnapshots(x.Finder, r.Snapshots, r.Rehearsals)
	FindOverdueDrill(x.Finder)
	FindTimelines(x.Finder, r.Timelines)
	FindArchives(x.Finder, r.Archives)
	FindPolicies(x.Finder)
	FindBadBlocks(x.Finder, r.Lost)
	FindVerify(x.Finder, r.Verify)
	FindCopies(x.Finder, r.Copies)
	FindOtherPools(x.Finder, r.Copies)
	FindUnconfigured(x.Finder)
	x.unserved()
	FindPreResyncSnapshots(x.Finder, r.KeptStates)
	x.attachments()
	FindStalledSteps(x.Finder, r.AutoFailover, r.Service)
	x.advisePrimaryFirst()
	if notes := lists.Filter(x.Findings, IsLastingNote); len(notes) == len(x.Findings) {
		x.Findings = nil
		x.noProblem()
		x.Findings = append(x.Findings, notes...)
	}
	FindForecasts(x.Finder, r.Forecasts)
	FindFailovers(x.Finder, r.AutoFailover)
	Sort(x.Findings)
}

// causes reports all conditions that can stop replication. Each result tells whether its condition does.
func (x *finder) causes() []bool {
	if x.Unconfirmed(x.Host) { // its links describe an earlier installation
		return []bool{x.replacedMachine(), x.split(), FindNoSuchPrimary(x.Finder)}
	}
	return []bool{x.replacedMachine(), FindMissingSize(x.Finder, x.repairCommand),
		x.primaryDisk(), x.disk(), x.otherDisk(), x.split(),
		FindOtherVolumes(x.Finder, x.Host), x.beforeGap(), FindNoSuchPrimary(x.Finder),
		x.logDamage(), x.emergency(), FindProtection(x.Finder, x.Host) != nil}
}

// attachments reports the conditions of the devices that are open on any node.
func (x *finder) attachments() (found bool) {
	before := len(x.Findings)
	FindAttachments(x.Finder, x.r.Openings, x.closeCommand)
	return len(x.Findings) > before
}

func (x *finder) role() *RoleFinder {
	return &RoleFinder{Finder: x.Finder, Role: x.r.Role, Primaries: x.r.ActualPrimaries, SyncRest: x.r.Sync.Rest,
		LogRest: x.r.Fetch.Rest + x.r.Replay.Rest, CloseCommand: x.closeCommand, Unreachable: x.oldPrimarySilent}
}

func (x *finder) isDesignated() bool { return x.r.Role == "Primary" || x.Designated() == x.Host }

func (x *finder) membership() bool {
	r := x.r
	if x.leftCluster() {
		return true
	}
	switch {
	case r.Kind != "member" && remote.IsDisklessClient(x.Tree, x.Res, x.Host):
		if !x.daemon() {
			x.Add("guest", schema.OpenOrder.Of(x.Res, x.Host).Path, "disks", x.c.joinWords(r.Host))
		}
	case r.Kind == "guest":
		x.Add("guest", schema.Device.Of(x.Res, x.Host).Path, "disks", x.c.joinWords(r.Host))
	case r.Kind == "none":
		if FindPlacement(x.Finder) {
			break
		}
		x.Add("outsider", "", "members", wording.List(r.Members), "disks", x.c.joinWords(r.Host))
	default:
		return false
	}
	return true
}

// leftCluster reports whether the host is not a member of the cluster any more.
func (x *finder) leftCluster() bool {
	hosts := Hosts(x.Tree)
	if !schema.Address.Of(x.Host).Read(x.Tree).Deleted || len(hosts) == 0 {
		return false
	}
	x.Add("not-in-cluster", "", "peer", hosts[0], "addr", schema.Address.Of(hosts[0]).Get(x.Tree), "root", cmp.Or(x.Root, "/mars"))
	return true
}

func (x *finder) daemon() bool {
	f := x.c.daemonFinding(x.Host)
	if f == nil {
		return false
	}
	x.Findings = append(x.Findings, *f)
	if d := x.r.Disk; d.Present != nil && !*d.Present {
		x.Add("disk-missing", schema.Disk.Of(x.Res, x.Host).Path)
	}
	return true
}

// daemonFinding returns the condition of marsd on host; nil if it is alive.
func (c *Context) daemonFinding(host string) *FindingFinding {
	link := schema.Time.Of(host).Path
	own := host == c.Node
	for _, h := range []string{c.Node, host} { // a node that cannot store changes knows nothing of the others
		if f := c.treeFinding(h, "tree-unwritable", h); f != nil && !c.Contact(h).Ended {
			return f
		}
	}
	switch k := c.Contact(host); {
	case !own && c.checkConnection(c.Node, host).otherRelease: // it runs, and release-differs says so
		return nil
	case c.isNew(host):
		return c.view().Finding(host, "daemon-awaited", link)
	case !k.Heard:
		return c.view().Finding(host, "daemon-never", link)
	case k.Ended:
		return c.view().Finding(host, "daemon-stopped", schema.Alive.Of(host).Path)
	case (own && k.Silence > FreshAge) || k.Silence >= c.Window:
		return c.view().Finding(host, "daemon-silent", link, "age", AgeText(k.Silence.Seconds())).
			Worse(c.ResourceLimits().Silent.Rising(k.Silence.Seconds()))
	}
	return nil
}

// longRequest is how long a request of the device may take without a warning, at most.
const longRequest = 10 * time.Second

func (x *finder) device() {
	d := x.r.Device
	if d.Error != 0 {
		x.Add("device-failed", schema.LogError.Of(x.Res, x.Host).Path, "device", d.Path, "error", errnoPhrase(d.Error))
	}
	if x.c.DevicePresent(x.Host) {
		FindRefusedClients(x.Finder)
	}
	if d.Users != nil && schema.HasSwap(*d.Users) {
		x.Add("swap-on-device", schema.DeviceUsers.Of(x.Res, x.Host).Path, "device", d.Path)
	}
	if d.InFlight > 0 && d.CompletionAge != nil && *d.CompletionAge >= min(x.c.Window, longRequest).Seconds() {
		x.Add("device-hangs", schema.SlowRequest.Of(x.Res, x.Host).Path, "device", d.Path,
			"count", fmt.Sprint(d.InFlight), "age", AgeText(*d.CompletionAge)).
			Worse(x.c.ResourceLimits().Silent.Rising(*d.CompletionAge))
	}
}

// messages adds the messages of marsd that no finding covers.
func (x *finder) messages(list []MessageReport, covered func(key string) bool) {
	for _, m := range list {
		if m.Level == "info" || covered(m.Key) {
			continue
		}
		f := x.Add("message", x.Source().Link(m.Key), "key", m.Key, "text", m.Text)
		if m.Level == "error" {
			f.Worse(Critical)
		}
	}
}

// isCovered reports whether a finding says the same as a message of marsd. A finding that quotes a message needs an
// entry in coveredBy.
func (x *finder) isCovered(key string) bool {
	if strings.HasSuffix(key, "-space-low") && schema.SpaceLevel.Of(x.Host).Get(x.Tree) > 0 {
		return true // NodeFindings has emergency-level
	}
	if key == message.KeyDisk && x.diskFault(x.Host) != "" {
		return true
	}
	return slices.ContainsFunc(x.Findings, func(f FindingFinding) bool {
		return slices.ContainsFunc(coveredBy[key], func(name string) bool { return strings.HasPrefix(f.Name, name) })
	})
}

func (x *finder) noProblem() {
	r := x.r
	if r.Role != "Primary" {
		x.Add("secondary-fine", schema.Replay.Of(x.Res, x.Host).Path)
		return
	}
	use := "not in use"
	if r.Device.OpenCount > 0 {
		use = "in use"
		if r.Device.MountPoint != "" {
			use = "mounted on " + r.Device.MountPoint
		}
	}
	if o, ok := remote.Writer(x.Tree, x.Res); ok && o.Host != x.Host {
		use = "only reads while " + o.Host + " writes"
	}
	f := x.Add("primary-fine", schema.IsPrimary.Of(x.Res, x.Host).Path, "device", r.Device.Path, "use", use)
	if r.Volumes != nil {
		f.Problem = "no problem: " + r.Host + " is primary, and the devices of its volumes are ready. In use: " + wording.List(volumesInUse(r))
	}
}

// closeCommand returns the command that ends the use of the devices of a host, or shows their users.
func (x *finder) closeCommand(host string) string {
	r := x.c.Report(host)
	blockDeviceInUse := x.c.DeviceUsers(host) != ""
	if blockDeviceInUse && lacksMountPoint(r.Device, r.Volumes) { // the socket does not show the users of a block device
		return "marsadm view-known-device-users " + input.ShellWord(string(x.Res))
	}
	var commands []string
	for _, v := range slices.Backward(r.Volumes) { // a later volume is often mounted inside an earlier one
		if v.OpenCount > 0 {
			commands = append(commands, closeDevice(DeviceReport{Path: v.Device, Socket: v.Socket, MountPoint: v.MountPoint}))
		}
	}
	return cmp.Or(strings.Join(commands, "; "), closeDevice(r.Device))
}

// lacksMountPoint reports whether a device in use has no known mount point. volumes is empty if first is the only
// device.
func lacksMountPoint(first DeviceReport, volumes []VolumeReport) bool {
	if len(volumes) == 0 {
		return first.MountPoint == ""
	}
	return slices.ContainsFunc(volumes, func(v VolumeReport) bool { return v.OpenCount > 0 && v.MountPoint == "" })
}

func closeDevice(d DeviceReport) string {
	switch {
	case d.MountPoint != "":
		return "umount " + input.ShellWord(d.MountPoint)
	case d.Socket != nil:
		return "ss -xp src " + input.ShellWord(*d.Socket)
	}
	return "umount " + input.ShellWord(d.Path)
}

const noProgress = ", currently no progress"

// remaining tells how long a resync still takes.
func remaining(p ProgressReport) string {
	if p.Remaining == nil {
		return noProgress
	}
	text := ", about " + AgeText(*p.Remaining)
	if p.Rate > 0 {
		text += " at " + wording.Bytes(p.Rate) + "/s"
	}
	return text
}
