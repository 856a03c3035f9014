package rules

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"mars/cluster/status"
	"mars/internal/admin/change"
	"mars/internal/admin/refusal"
	"mars/internal/growth"
	"mars/logfile"
	"mars/symlinktree"
)

// minDisk is the size in bytes that a disk must exceed.
const minDisk = 65536

// The logs of a resource that is created again begin numberGap after the last number of its deleted predecessor, or less far when the
// numbers run out. Each resource has at least minNumbers numbers.
const (
	numberGap  = 100_000
	minNumbers = 10_000
)

// firstLog returns the number of the first log of a resource. old is the highest log number of a deleted resource of that name, or 0. The
// result is 0 if all numbers are used up.
func firstLog(old int64) int {
	switch left := logfile.MaxSeq - old; {
	case old <= 0:
		return 1
	case left <= minNumbers:
		return 0
	default:
		return int(old + min(numberGap, max(1, (left-minNumbers)/(minNumbers/2))))
	}
}

// Disk are the arguments of create-resource and join-resource.
type Disk struct {
	Path, Device string
	Size         int64 // wanted, 0 = not given
	FileSize     int64 // size of the sparse file to make as the disk, 0 = the disk is there
}

// CreateInput has what a plan for a new resource depends on beside the tree.
type CreateInput struct {
	Res  symlinktree.Resource
	Host string
	Disk
	DiskSize int64
	Block    int64          // logical block size of the disk
	Logs     []logfile.Info // in the resource's directory on this node
	Force    bool
}

// CreatePlan is the result of PlanCreate.
type CreatePlan struct {
	Size    int64
	First   int // number of the first log
	Batches [][]change.Op
}

// PlanCreate returns the batches that create a resource, or refuses.
func PlanCreate(t status.Tree, in CreateInput) (CreatePlan, error) {
	r, h := in.Res, in.Host
	p := CreatePlan{Size: in.Size}
	if p.Size == 0 {
		p.Size = in.DiskSize / PageSize * PageSize
	}
	if err := checkCreate(t, in, p.Size); err != nil {
		return p, err
	}
	old, _ := t.Get(r.MaxNrPath())
	if p.First = firstLog(symlinktree.LeadingInt(old)); p.First == 0 {
		return p, refusal.New("use another name", "its log numbers are used up (maxnr %s)", old)
	}
	n := p.First
	before := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: n - 1, Origin: h}
	now := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: n, Origin: h, Prev: before.Head()}
	sizeText := strconv.FormatInt(p.Size, 10)
	second := append(memberDirs(r, h), change.Mkdir("userspace"), change.Set(r.BlockSizePath(), strconv.FormatInt(in.Block, 10)))
	second = append(second, memberLinks(r, h, in.Path, in.Device)...)
	second = append(second,
		change.Set(r.PrimaryPath(), h),
		change.Set(r.LastPrimaryPath(), h),
		change.Set(r.SyncStatusPath(h), sizeText),
		change.Set(r.ReplayPath(h), symlinktree.Replay{Seq: n, Origin: h}.String()),
		change.Set(r.VersionPath(n-1, h), before.String()),
		change.Set(r.VersionPath(n, h), now.String()),
	)
	if n > 1 {
		second = append(second, change.Set(r.SkipCheckPath(h), strconv.Itoa(n)))
	}
	second = append(second, change.Set(r.MaxNrPath(), strconv.Itoa(n)))
	p.Batches = [][]change.Op{
		// The log comes first: if two commands run at the same time, one fails there, before it has changed anything.
		slices.Concat([]change.Op{change.CreateLog(r.LogPath(n, h))}, DeleteAll(t, growth.RequestPath(r), growth.ZeroedPath(r)), []change.Op{change.Set(r.SizePath(), sizeText)}),
		second,
		{change.Set(r.TodoPath(h, symlinktree.SwitchAttach), "1")},
	}
	return p, nil
}

// memberDirs makes the directories of a member.
func memberDirs(r symlinktree.Resource, h string) []change.Op {
	return []change.Op{
		change.Mkdir(r.Path("userspace")), change.Mkdir(r.Path("defaults")), change.Mkdir(r.Path("defaults-" + h)), change.Mkdir(r.Path("local-" + h)),
		change.Mkdir(r.ActualDir(h)), change.Mkdir(r.TodoDir(h)),
	}
}

// memberLinks sets the disk and the device of a new member, and turns all its switches on, except attach, which comes last.
func memberLinks(r symlinktree.Resource, h, disk, device string) []change.Op {
	return []change.Op{
		change.Set(r.DataPath(h), disk), change.Set(r.DevicePath(h), device), change.Set(r.ActualPath(h, "if-on"), "0"), change.Set(r.TodoPath(h, symlinktree.SwitchAttach), "0"),
		change.Set(r.TodoPath(h, symlinktree.SwitchConnect), "1"), change.Set(r.TodoPath(h, symlinktree.SwitchSync), "1"), change.Set(r.TodoPath(h, symlinktree.SwitchAllowReplay), "1"),
	}
}

func checkCreate(t status.Tree, in CreateInput, size int64) error {
	r, h := in.Res, in.Host
	if err := CheckDiskUse(t, r, h, in.Disk); err != nil {
		return err
	}
	switch {
	case size > in.DiskSize:
		return refusal.New("enlarge the disk, or ask for less", "size %d is more than the %d bytes of %s", size, in.DiskSize, in.Path)
	case size <= minDisk:
		return refusal.New("", "%d bytes are too few for a resource: more than %d are needed", size, minDisk)
	case in.Force:
		return nil
	}
	if err := CheckNew(t, r); err != nil {
		return err
	}
	return checkLeftovers(t, r, h, in.Logs, 0)
}

// CheckNew refuses to create a resource that has members.
func CheckNew(t status.Tree, r symlinktree.Resource) error {
	for _, m := range status.Peers(t, string(r)) {
		if Has(t, r.ReplayPath(m)) {
			return refusal.Exists.New(fmt.Sprintf("marsadm join-resource %s DISK makes this node a further member", r), "it exists already: members %s",
				Words(status.Members(t, string(r))))
		}
	}
	return nil
}

// CheckDiskUse refuses a disk or a device name that another resource on the host uses.
func CheckDiskUse(t status.Tree, r symlinktree.Resource, host string, a Disk) error {
	for _, name := range status.Resources(t) {
		o := symlinktree.Resource(name)
		if o == r {
			continue
		}
		if d, ok := t.Get(o.DataPath(host)); ok && d == a.Path {
			return refusal.InUse.New("name another disk", "disk %s is used by resource %s", a.Path, o)
		}
		if d, ok := t.Get(o.DevicePath(host)); ok && d == a.Device {
			return refusal.InUse.New("name another device", "device name %s is used by resource %s", a.Device, o)
		}
	}
	return nil
}

// checkLeftovers refuses to create a replica while there are logs or version links of an earlier membership whose number is at least
// from.
func checkLeftovers(t status.Tree, r symlinktree.Resource, host string, logs []logfile.Info, from int) error {
	var found []string
	for _, l := range logs {
		if l.Name.Host == host && l.Name.Seq >= from {
			found = append(found, l.Name.String())
		}
	}
	replaced := status.Unconfirmed(t, string(r), host) // PlanJoin deletes its version links
	for _, e := range t.List(r.Dir()) {
		if n, h, ok := symlinktree.NumberedOf(filepath.Base(e.Path), "version"); ok && h == host && n >= from && !replaced {
			found = append(found, filepath.Base(e.Path))
		}
	}
	if len(found) == 0 {
		return nil
	}
	if len(found) > 3 {
		found = append(found[:3], "...")
	}
	return refusal.Exists.New(fmt.Sprintf("marsadm log-purge-all %s, or --force", r), "there are leftovers of a former membership: %s", strings.Join(found, " "))
}

// CheckDelete refuses to delete a resource with members, unless forced.
func CheckDelete(t status.Tree, r symlinktree.Resource, force bool) error {
	if peers := status.Peers(t, string(r)); len(peers) > 0 && !force {
		return refusal.InUse.New(fmt.Sprintf("marsadm leave-resource %s on each of them (deactivate guests), or --force", r), "it is still in use by: %s", Words(peers))
	}
	return nil
}

// DeletionLoss describes the members of a resource that is deleted although it has some.
func DeletionLoss(t status.Tree, r symlinktree.Resource) string {
	size, _ := t.Get(r.SizePath())
	var members []string
	for _, m := range symlinktree.Members(t, r) {
		disk, _ := t.Get(r.DataPath(m))
		text := m + ": disk " + disk
		if v, _ := t.Get(r.ActualPath(m, "is-primary")); symlinktree.Switch(v) {
			text += fmt.Sprintf(", primary, open clients: %d", openClients(t, r, m))
		}
		members = append(members, text)
	}
	bytes := symlinktree.LeadingInt(size)
	return fmt.Sprintf("%s with %d bytes (%s) is taken from its members; their disks stay as they are. %s", r, bytes, status.HumanNumber(float64(bytes)), strings.Join(members, "; "))
}

// CheckDeviceClosed refuses to delete a resource while its device is open. explicit is set by --force --force and overrides that.
func CheckDeviceClosed(t status.Tree, r symlinktree.Resource, explicit bool) error {
	for _, m := range symlinktree.Members(t, r) {
		if n := openClients(t, r, m); n > 0 && !explicit {
			return refusal.InUse.New(fmt.Sprintf("close the device, or --force --force: then it vanishes as soon as its clients have closed it, and nothing replicates what they write until then; marsadm why %s names them", r),
				"its device on %s is open (%d)", m, n)
		}
	}
	return nil
}

// PlanDelete deletes all links and logs of the resource except maxnr, which keeps the log numbers of a new resource of this name apart
// from the old ones. The membership goes first, because a host that is no member does not write its status again.
func PlanDelete(t status.Tree, r symlinktree.Resource, logs []logfile.Info) []change.Op {
	var first, batch []change.Op
	if len(symlinktree.Members(t, r)) > 0 {
		first = append(first, change.Set(r.DeletedPath(), "1"))
	}
	for _, dir := range t.Dirs(r.Dir()) {
		for _, e := range t.List(r.Path(filepath.Base(dir))) {
			if symlinktree.Replicated(e.Path) && e.Path != r.DeletedPath() {
				batch = append(batch, change.Delete(e.Path))
			}
		}
	}
	for _, l := range logs {
		batch = append(batch, change.Delete(r.Path(l.Name.String())))
	}
	for _, e := range t.List(r.Dir()) {
		if _, member := symlinktree.HostOf(filepath.Base(e.Path), "data"); member {
			first = append(first, change.Delete(e.Path))
		} else if e.Path != r.MaxNrPath() {
			batch = append(batch, change.Delete(e.Path))
		}
	}
	return append(first, batch...)
}

// CheckLeave refuses unless host is a member that is down and not primary. elsewhere is set if the command runs on another host.
func CheckLeave(t status.Tree, r symlinktree.Resource, host string, elsewhere, force bool) error {
	if !Has(t, r.DataPath(host)) && !Has(t, r.ReplayPath(host)) && !force {
		return refusal.NotFound.New("", "%s does not store it", host)
	}
	if status.Unconfirmed(t, string(r), host) {
		return nil // role and switches are those of the machine before it was installed again
	}
	if err := CheckNotPrimary(t, r, host, force); err != nil {
		return err
	}
	if force {
		return nil
	}
	gone := ""
	if elsewhere {
		gone = "; or --force, if marsd will never run on " + host + " again"
	}
	// Not all links in this directory are switches: there are limits and delays, too.
	for _, sw := range []string{symlinktree.SwitchAllowReplay, symlinktree.SwitchAttach, symlinktree.SwitchConnect, symlinktree.SwitchSync} {
		p := r.TodoPath(host, sw)
		if v, _ := t.Get(p); symlinktree.Switch(v) {
			return refusal.New(fmt.Sprintf("marsadm down %s", r)+gone, "switch %s is not off", p)
		}
	}
	for _, e := range t.List(r.ActualDir(host)) {
		if strings.HasPrefix(filepath.Base(e.Path), "is-") && symlinktree.Switch(e.Value) {
			return refusal.New(fmt.Sprintf("marsadm down %s, and wait until it is", r)+gone, "%s says that it is still at work (%s)", e.Path, e.Value)
		}
	}
	return checkNotLast(t, r, host)
}

// checkNotLast refuses to remove the only complete replica: the other members could never become primary.
func checkNotLast(t status.Tree, r symlinktree.Resource, host string) error {
	complete := func(h string) bool { return checkSynced(t, r, h) == nil }
	others := strings.Fields(OthersOf(t, r, host))
	if len(others) == 0 || NeedsSync(t, r, host) || slices.ContainsFunc(others, complete) {
		return nil
	}
	return refusal.WouldLoseData.New(fmt.Sprintf("marsadm up %s, and wait until view-is-consistent is 1 elsewhere; --force gives the data up", r),
		"it has the only complete replica: the full sync of %s is not finished, or not replayed to its end", strings.Join(others, " and "))
}

// CheckNotPrimary refuses if host is primary. The original waits until old status links do not count any more. Here the caller has asked
// for current ones.
func CheckNotPrimary(t status.Tree, r symlinktree.Resource, host string, force bool) error {
	p, _ := t.Get(r.PrimaryPath())
	if v, _ := t.Get(r.ActualPath(host, "is-primary")); symlinktree.Switch(v) && !force {
		if p != host && p != "" && p != symlinktree.NoHost {
			return refusal.InUse.New(fmt.Sprintf("close the device (marsadm why %s names its users): the role goes then by itself", r), "%s is still its actual primary, beside %s", host, p)
		}
		return refusal.InUse.New(fmt.Sprintf("close the device and run marsadm secondary %s, or hand over with marsadm primary %s elsewhere", r, r), "%s is its actual primary", host)
	}
	if p == host && !force {
		return refusal.New(fmt.Sprintf("marsadm secondary %s, or hand over with marsadm primary %s elsewhere", r, r), "%s is its designated primary", host)
	}
	return nil
}

// PlanLeave removes a member. The original also removes the directories. Here they stay, for a later join.
func PlanLeave(t status.Tree, r symlinktree.Resource, host string) []change.Op {
	batch := DeleteAll(t, r.ReplayPath(host), r.DataPath(host), r.SyncStatusPath(host), r.SyncPosPath(host), r.SkipCheckPath(host),
		r.VerifyStatusPath(host), r.SyncSourcePath(host), r.ResyncPath(host), r.FakedPath(host), r.SyncFromPath(host), r.ConnectPath(host), r.DevicePath(host), r.ActSizePath(host))
	for _, dir := range []string{r.ActualDir(host), r.Path("defaults-" + host), r.TodoDir(host)} {
		for _, e := range t.List(dir) {
			batch = append(batch, change.Delete(e.Path))
		}
	}
	return batch
}

// Check returns an error for a disk or a device name that the tree cannot hold.
func (d Disk) Check() error {
	if err := symlinktree.ValidNewValue(d.Path); err != nil && d.FileSize == 0 {
		return refusal.Usage("disk: %v", err)
	}
	if !filepath.IsAbs(d.Path) && d.FileSize == 0 {
		return refusal.Usage("disk %q is no absolute path", d.Path)
	}
	if err := symlinktree.ValidName(d.Device); err != nil {
		return refusal.Usage("device name %q: %v", d.Device, err)
	}
	return errors.Join(CheckSize(d.Size), CheckSize(d.FileSize))
}

// CheckSize returns an error unless n is a multiple of PageSize, 0 or more.
func CheckSize(n int64) error {
	if n < 0 || n%PageSize != 0 {
		return refusal.Usage("size %d is not a multiple of %d, 0 or more", n, PageSize)
	}
	return nil
}
