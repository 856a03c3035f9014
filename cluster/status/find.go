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

// Findings returns the conditions of a resource, the one to repair first at the beginning: the worst one, and of equal
// ones the cause. The list is never empty. NodeFindings has the conditions that concern all resources.
func (c *Context) Findings(r *Report) []Finding { return newFinder(c, r).findings() }

func (x *finder) findings() []Finding {
	x.find()
	reviseFailoverAdvice(x, x.r.AutoFailover)
	return x.excuseDrained(slices.Clone(x.Findings))
}

func (x *finder) find() {
	r := x.r
	x.broken(r.Broken)
	if findUnfinished(x) {
		x.daemon()
		x.unserved()
		sort(x.Findings)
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
			sort(x.Findings)
		}
		return
	}
	if findLastCopy(x) || findRemovedMember(x) {
		return
	}
	x.Explained = slices.Contains(x.causes(), true)
	findAbsence(x)
	findService(x, r.Service)
	x.role().Find()
	findGrowth(x)
	if !x.Explained {
		x.replication()
	}
	findVolumeDisks(x, r.Host, x.severalVolumes(r.Host))
	x.device()
	x.lostPrimary()
	x.replicas()
	x.syncMode()
	findAutoFailover(x, r.AutoFailover)
	offerDegradedCopy(x, x.designatedOrLast(), x.successor)
	x.historyUnknown() // after the silence of a member that could explain it
	x.messages(r.Messages, x.isCovered)
	x.amounts()
	findPlacement(x)
	findSnapshots(x, r.Snapshots, r.Rehearsals)
	findOverdueDrill(x)
	findTimelines(x, r.Timelines)
	findArchives(x, r.Archives)
	findPolicies(x)
	findBadBlocks(x, r.Lost)
	findVerify(x, r.Verify)
	findChecksums(x, r.Checksums)
	findCopies(x, r.Copies)
	findOtherPools(x, r.Copies)
	findUnconfigured(x)
	x.unserved()
	findPreResyncSnapshots(x, r.KeptStates)
	x.attachments()
	findStalledSteps(x, r.AutoFailover, r.Service)
	x.advisePrimaryFirst()
	if notes := lists.Filter(x.Findings, isLastingNote); len(notes) == len(x.Findings) {
		x.Findings = nil
		x.noProblem()
		x.Findings = append(x.Findings, notes...)
	}
	findForecasts(x, r.Forecasts)
	findFailovers(x, r.AutoFailover)
	sort(x.Findings)
}

// causes reports all conditions that can stop replication. Each result tells whether its condition does.
func (x *finder) causes() []bool {
	if x.Unconfirmed(x.Host) { // its links describe an earlier installation
		return []bool{x.replacedMachine(), x.split(), findNoSuchPrimary(x)}
	}
	return []bool{x.replacedMachine(), findMissingSize(x, x.repairCommand),
		x.primaryDisk(), x.disk(), x.otherDisk(), x.split(),
		findOtherVolumes(x, x.Host), x.beforeGap(), findNoSuchPrimary(x),
		x.logDamage(), x.emergency(), findProtection(x, x.Host) != nil}
}

// attachments reports the conditions of the devices that are open on any node.
func (x *finder) attachments() (found bool) {
	before := len(x.Findings)
	findAttachments(x, x.r.Openings, x.closeCommand)
	return len(x.Findings) > before
}

func (x *finder) role() *roleFinder {
	return &roleFinder{finder: x, Role: x.r.Role, Primaries: x.r.ActualPrimaries, SyncRest: x.r.Sync.Rest,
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
			x.Add(condGuest, schema.OpenOrder.Of(x.Res, x.Host).Path, "disks", x.joinWords(r.Host))
		}
	case r.Kind == "guest":
		x.Add(condGuest, schema.Device.Of(x.Res, x.Host).Path, "disks", x.joinWords(r.Host))
	case r.Kind == "none":
		if findPlacement(x) {
			break
		}
		x.Add(CondOutsider, "", "members", wording.List(r.Members), "disks", x.joinWords(r.Host))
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
	x.Add(condNotInCluster, "", "peer", hosts[0], "addr", schema.Address.Of(hosts[0]).Get(x.Tree), "root", cmp.Or(x.Root, "/mars"))
	return true
}

func (x *finder) daemon() bool {
	f := x.daemonFinding(x.Host)
	if f == nil {
		return false
	}
	x.Findings = append(x.Findings, *f)
	if d := x.r.Disk; d.Present != nil && !*d.Present {
		x.Add(condDiskMissing, schema.Disk.Of(x.Res, x.Host).Path)
	}
	return true
}

// daemonFinding returns the condition of marsd on host; nil if it is alive.
func (c *Context) daemonFinding(host string) *Finding {
	link := schema.Time.Of(host).Path
	own := host == c.Node
	for _, h := range []string{c.Node, host} { // a node that cannot store changes knows nothing of the others
		if f := c.treeFinding(h, CondTreeUnwritable, h); f != nil && !c.Contact(h).Ended {
			return f
		}
	}
	switch k := c.Contact(host); {
	case !own && c.checkConnection(c.Node, host).otherRelease: // it runs, and release-differs says so
		return nil
	case c.isNew(host):
		return c.Finding(host, condDaemonAwaited, link)
	case !k.Heard:
		return c.Finding(host, condDaemonNever, link)
	case k.Ended:
		return c.Finding(host, condDaemonStopped, schema.Alive.Of(host).Path)
	case (own && k.Silence > FreshAge) || k.Silence >= c.Window:
		return c.Finding(host, condDaemonSilent, link, "age", wording.AgeText(k.Silence.Seconds())).
			Worse(c.ResourceLimits().Silent.Rising(k.Silence.Seconds()))
	}
	return nil
}

// longRequest is how long a request of the device may take without a warning, at most.
const longRequest = 10 * time.Second

func (x *finder) device() {
	d := x.r.Device
	if d.Error != 0 {
		x.Add(condDeviceFailed, schema.LogError.Of(x.Res, x.Host).Path, "device", d.Path, "error", errnoPhrase(d.Error))
	}
	if x.DevicePresent(x.Host) {
		findRefusedClients(x)
	}
	if d.Users != nil && schema.HasSwap(*d.Users) {
		x.Add(condSwapOnDevice, schema.DeviceUsers.Of(x.Res, x.Host).Path, "device", d.Path)
	}
	if d.InFlight > 0 && d.CompletionAge != nil && *d.CompletionAge >= min(x.Window, longRequest).Seconds() {
		x.Add(condDeviceHangs, schema.SlowRequest.Of(x.Res, x.Host).Path, "device", d.Path,
			"count", fmt.Sprint(d.InFlight), "age", wording.AgeText(*d.CompletionAge)).
			Worse(x.ResourceLimits().Silent.Rising(*d.CompletionAge))
	}
}

// messages adds the messages of marsd that no finding covers.
func (x *finder) messages(list []MessageReport, covered func(key string) bool) {
	for _, m := range list {
		if m.Level == "info" || covered(m.Key) {
			continue
		}
		f := x.Add(CondMessage, x.Source().Link(m.Key), "key", m.Key, "text", m.Text)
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
	return slices.ContainsFunc(x.Findings, func(f Finding) bool {
		return slices.ContainsFunc(coveredBy[key], func(name string) bool { return strings.HasPrefix(f.Name, name) })
	})
}

func (x *finder) noProblem() {
	r := x.r
	if r.Role != "Primary" {
		x.Add(condSecondaryFine, schema.Replay.Of(x.Res, x.Host).Path)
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
	f := x.Add(condPrimaryFine, schema.IsPrimary.Of(x.Res, x.Host).Path, "device", r.Device.Path, "use", use)
	if r.Volumes != nil {
		f.Problem = "no problem: " + r.Host + " is primary, and the devices of its volumes are ready. In use: " + wording.List(volumesInUse(r))
	}
}

// closeCommand returns the command that ends the use of the devices of a host, or shows their users.
func (x *finder) closeCommand(host string) string {
	r := x.Report(host)
	blockDeviceInUse := x.DeviceUsers(host) != ""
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
	text := ", about " + wording.AgeText(*p.Remaining)
	if p.Rate > 0 {
		text += " at " + wording.Bytes(p.Rate) + "/s"
	}
	return text
}
