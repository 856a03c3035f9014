// Package replicarules has the checks and plans of package replicaops.
package replicarules

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/remote"
	"mars/cluster/internal/verify/verifystate"
	"mars/cluster/internal/volumes/volumerules"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// The logs of a resource that is created again begin numberGap after the last number of its deleted predecessor, or less far when the
// numbers run out. Each resource has at least minNumbers numbers.
const (
	numberGap  = 100_000
	minNumbers = 10_000
)

// FirstLog returns the number of the first log of a resource. old is the highest log number of a deleted resource of that name, or 0. The
// result is 0 if all numbers are used up.
func FirstLog(old int64) int {
	switch left := logfile.MaxSeq - old; {
	case old <= 0:
		return 1
	case left <= minNumbers:
		return 0
	default:
		return int(old + min(numberGap, max(1, (left-minNumbers)/(minNumbers/2))))
	}
}

// CreateInput has what a plan for a new resource depends on beside the tree.
type CreateInput struct {
	Res  symlinktree.Resource
	Host string
	rules.Disk
	DiskSize int64
	Block    int64          // logical block size of the disk
	Logs     []logfile.Info // in the resource's directory on this node
	Force    bool
	First    int // number of the first log; 0: the next free one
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
	p.Size = cmp.Or(p.Size, in.DiskSize/rules.PageSize*rules.PageSize)
	if err := checkCreate(t, in, p.Size); err != nil {
		return p, err
	}
	old := schema.MaxNr.Of(r).Get(t)
	if p.First = cmp.Or(in.First, FirstLog(old)); p.First <= 0 {
		return p, refusal.New("use another name", "its log numbers are used up (maxnr %d)", old)
	}
	n := p.First
	before := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: n - 1, Origin: h}
	now := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: n, Origin: h, Prev: before.Head()}
	second := append(memberDirs(r, h), change.Mkdir(schema.UserspaceDir.Path), change.Set(schema.BlockSize.Of(r).To(in.Block)))
	second = append(second, memberLinks(r, h, in.Path, in.Device)...)
	second = append(second,
		change.Set(schema.Primary.Of(r).To(h)),
		change.Set(schema.LastPrimary.Of(r).To(h)),
		change.Set(schema.SyncStatus.Of(r, h).To(p.Size)),
		change.Set(schema.Replay.Of(r, h).To(symlinktree.Replay{Seq: n, Origin: h})),
		change.Set(schema.Version.Of(r, n-1, h).To(before)),
		change.Set(schema.Version.Of(r, n, h).To(now)),
	)
	if n > 1 {
		second = append(second, change.Set(schema.SkipCheck.Of(r, h).To(schema.FirstLog{Seq: n})))
	}
	second = append(second, change.Set(schema.MaxNr.Of(r).To(int64(n))))
	p.Batches = [][]change.Op{
		// The log comes first: if two commands run at the same time, one fails there, before it has changed anything.
		slices.Concat([]change.Op{change.CreateLog(schema.Log.Of(r, n, h).Path)}, rules.DeleteAll(t, schema.GrowTo.Of(r).Path,
			schema.GrownByZeroes.Of(r).Path), []change.Op{change.Set(schema.Size.Of(r).To(p.Size))}),
		second,
		{change.Set(schema.Attach.Of(r, h).To(true))},
	}
	return p, nil
}

// memberDirs makes the directories of a member.
func memberDirs(r symlinktree.Resource, h string) []change.Op {
	return change.Mkdirs(schema.ResourceUserspaceDir.Of(r), schema.ResourceDefaultsDir.Of(r), schema.MemberDefaultsDir.Of(r, h),
		schema.MemberLocalDir.Of(r, h), schema.StatusDir.Of(r, h), schema.TodoDir.Of(r, h))
}

// memberLinks sets the disk and the device of a new member, and turns all its switches on, except attach, which comes last.
func memberLinks(r symlinktree.Resource, h, disk, device string) []change.Op {
	return []change.Op{
		change.Set(schema.Disk.Of(r, h).To(disk)), change.Set(schema.Device.Of(r, h).To(device)),
		change.Set(schema.DeviceOn.Of(r, h).To(false)), change.Set(schema.Attach.Of(r, h).To(false)),
		change.Set(schema.Connect.Of(r, h).To(true)), change.Set(schema.AllowSync.Of(r, h).To(true)),
		change.Set(schema.AllowReplay.Of(r, h).To(true)),
	}
}

func checkCreate(t status.Tree, in CreateInput, size int64) error {
	r, h := in.Res, in.Host
	if err := rules.CheckDiskUse(t, r, h, in.Disk); err != nil {
		return err
	}
	switch {
	case size > in.DiskSize:
		return refusal.New("enlarge the disk, or ask for less", "size %d is more than the %d bytes of %s", size, in.DiskSize, in.Path)
	case size <= rules.MinDisk:
		return refusal.New("", "%d bytes are too few for a resource: more than %d are needed", size, rules.MinDisk)
	case in.Force:
		return nil
	}
	if err := CheckNew(t, r); err != nil {
		return err
	}
	return checkLeftovers(t, r, h, in.Logs, 0)
}

// CheckNew refuses to create a resource that has members, or is being created in pools.
func CheckNew(t status.Tree, r symlinktree.Resource) error {
	if schema.Placed.Of(r).Exists(t) && !schema.Size.Of(r).Exists(t) {
		return refusal.Exists.New(fmt.Sprintf("marsadm delete-resource %s cancels that", r),
			"it is being created in pools")
	}
	for _, m := range status.Peers(t, string(r)) {
		if schema.Replay.Of(r, m).Exists(t) {
			return refusal.Exists.New(fmt.Sprintf("marsadm join-resource %s DISK makes this node a further member", r),
				"it exists already: members %s",
				rules.Words(status.Members(t, string(r))))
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
	for at, e := range schema.Version.Row.In(t.List(r.Dir())) {
		if at.Host == host && at.Seq >= from && !replaced {
			found = append(found, filepath.Base(e.Path))
		}
	}
	if len(found) == 0 {
		return nil
	}
	if len(found) > 3 {
		found = append(found[:3], "...")
	}
	return refusal.Exists.New(fmt.Sprintf("marsadm log-purge-all %s, or --force", r),
		"there are leftovers of a former membership: %s", strings.Join(found, " "))
}

// CheckDelete refuses to delete a resource with members, unless forced.
func CheckDelete(t status.Tree, r symlinktree.Resource, force bool) error {
	if peers := status.Peers(t, string(r)); len(peers) > 0 && !force {
		return refusal.InUse.New(fmt.Sprintf("marsadm leave-resource %s on each of them (deactivate guests), or --force",
			r), "it is still in use by: %s", rules.Words(peers))
	}
	return nil
}

// DeletionLoss describes the members of a resource that is deleted although it has some.
func DeletionLoss(t status.Tree, r symlinktree.Resource) string {
	var members []string
	for _, m := range symlinktree.Members(t, r) {
		text := m + ": disk " + rules.DiskWords(t, r, m)
		if schema.IsPrimary.Of(r, m).Get(t) {
			text += fmt.Sprintf(", primary, open clients: %d", schema.OpenCount.Of(r, m).Get(t))
		}
		members = append(members, text)
	}
	bytes := volumerules.DataSize(t, r)
	return fmt.Sprintf("%s with %d bytes (%s) is taken from its members; their disks stay as they are. %s",
		r, bytes, status.HumanNumber(float64(bytes)), strings.Join(members, "; "))
}

// CheckDeviceClosed refuses to delete a resource while its device is open. explicit is set by --force --force and overrides that.
func CheckDeviceClosed(t status.Tree, r symlinktree.Resource, explicit bool) error {
	for _, m := range symlinktree.Members(t, r) {
		if n := schema.OpenCount.Of(r, m).Get(t); n > 0 && !explicit {
			return refusal.InUse.New(
				fmt.Sprintf("close the device, or --force --force: then it vanishes as soon as its clients have "+
					"closed it, and nothing replicates what they write until then; marsadm why %s names them", r),
				"its device on %s is open (%d)", m, n)
		}
	}
	if explicit {
		return nil
	}
	return rules.CheckNoOpening(t, r)
}

// PlanDelete deletes all links and logs of the resource except maxnr, which keeps the log numbers of a new resource of this name apart
// from the old ones. The membership goes first, because a host that is no member does not write its status again.
func PlanDelete(t status.Tree, r symlinktree.Resource, logs []logfile.Info) []change.Op {
	var first, batch []change.Op
	if len(symlinktree.Members(t, r)) > 0 {
		first = append(first, change.Set(schema.Deleted.Of(r).To("1")))
	}
	for _, dir := range t.Dirs(r.Dir()) {
		for _, e := range t.List(filepath.Join(r.Dir(), dir)) {
			if symlinktree.Replicated(e.Path) && e.Path != schema.Deleted.Of(r).Path &&
				!schema.Release.Row.Matches(e.Path) {
				batch = append(batch, change.Delete(e.Path))
			}
		}
	}
	for _, l := range logs {
		batch = append(batch, change.Delete(schema.Log.For(r, l.Name).Path))
	}
	for _, e := range t.List(r.Dir()) {
		if schema.Disk.Row.Matches(e.Path) {
			first = append(first, change.Delete(e.Path))
		} else if e.Path != schema.MaxNr.Of(r).Path {
			batch = append(batch, change.Delete(e.Path))
		}
	}
	return append(first, batch...)
}

// CheckLeave refuses unless host is a member that is down and not primary. elsewhere is set if the command runs on another host.
func CheckLeave(t status.Tree, r symlinktree.Resource, host string, elsewhere, force bool) error {
	if !schema.Disk.Of(r, host).Exists(t) && !schema.Replay.Of(r, host).Exists(t) && !force {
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
	for _, sw := range []schema.Flag{schema.AllowReplay, schema.Attach, schema.Connect, schema.AllowSync} {
		if link := sw.Of(r, host); link.Get(t) {
			return refusal.New(fmt.Sprintf("marsadm down %s", r)+gone, "switch %s is not off", link.Path)
		}
	}
	for _, state := range []schema.Flag{schema.IsAttached, schema.IsCopying, schema.IsEmergency, schema.IsPrimary,
		schema.IsReplaying, schema.IsSyncing} {
		if link := state.Of(r, host); link.Get(t) {
			return refusal.New(fmt.Sprintf("marsadm down %s, and wait until it is", r)+gone,
				"%s says that it is still at work (%s)", link.Path, link.Text(t))
		}
	}
	return checkNotLast(t, r, host)
}

// checkNotLast refuses to remove the only complete replica: the other members could never become primary.
func checkNotLast(t status.Tree, r symlinktree.Resource, host string) error {
	complete := func(h string) bool { return rules.CheckSynced(t, r, h) == nil }
	others := strings.Fields(rules.OthersOf(t, r, host))
	if len(others) == 0 || rules.NeedsSync(t, r, host) || slices.ContainsFunc(others, complete) {
		return nil
	}
	return refusal.WouldLoseData.New(
		fmt.Sprintf("marsadm up %s, and wait until view-is-consistent is 1 elsewhere; --force discards the data", r),
		"it has the only complete replica: the full sync of %s is not finished, or not replayed to its end", strings.Join(others, " and "))
}

// CheckNotPrimary refuses if host is primary. The original waits until old status links do not count any more. Here the caller has asked
// for current ones.
func CheckNotPrimary(t status.Tree, r symlinktree.Resource, host string, force bool) error {
	p := schema.Primary.Of(r).Get(t)
	if schema.IsPrimary.Of(r, host).Get(t) && !force {
		if p != host && p != "" && p != symlinktree.NoHost {
			return refusal.InUse.New(
				fmt.Sprintf("close the device (marsadm why %s names its users): the role goes then by itself", r),
				"%s is still its actual primary, beside %s", host, p)
		}
		return refusal.InUse.New(
			fmt.Sprintf("close the device and run marsadm secondary %s, or hand over with marsadm primary %s elsewhere",
				r, r), "%s is its actual primary", host)
	}
	if p == host && !force {
		return refusal.New(fmt.Sprintf("marsadm secondary %s, or hand over with marsadm primary %s elsewhere", r, r),
			"%s is its designated primary", host)
	}
	return nil
}

// PlanLeave removes a member. The original also removes the directories. Here they stay, for a later join.
func PlanLeave(t status.Tree, r symlinktree.Resource, host string) []change.Op {
	batch := rules.DeleteAll(t, schema.Replay.Of(r, host).Path, schema.Disk.Of(r, host).Path,
		schema.SyncStatus.Of(r, host).Path, schema.SyncPos.Of(r, host).Path, schema.SkipCheck.Of(r, host).Path,
		schema.VerifyStatus.Of(r, host).Path, schema.SyncSource.Of(r, host).Path,
		schema.Resync.Of(r, host).Path, schema.Faked.Of(r, host).Path, schema.SyncFrom.Of(r, host).Path,
		schema.PreferredSources.Of(r, host).Path, schema.Device.Of(r, host).Path, schema.DiskSize.Of(r, host).Path)
	batch = append(batch, rules.DeleteAll(t, verifystate.Obsolete(t, r, host)...)...)
	for _, dir := range []string{schema.StatusDir.Of(r, host).Path, schema.MemberDefaultsDir.Of(r, host).Path,
		schema.TodoDir.Of(r, host).Path} {
		for _, e := range t.List(dir) {
			if !isLastClientRecord(t, r, e.Path) && !(remote.IsOpener(t, r, host) && remote.IsDeviceLink(e.Path)) {
				batch = append(batch, change.Delete(e.Path))
			}
		}
	}
	return batch
}

// isLastClientRecord reports whether a link records a client that no other member has recorded. The next primary needs it.
func isLastClientRecord(t status.Tree, r symlinktree.Resource, path string) bool {
	at, ok := schema.Client.Row.Match(path)
	return ok && !slices.ContainsFunc(symlinktree.Members(t, r), func(m string) bool {
		return m != at.Host && schema.Client.Of(r, m, at.Key).Exists(t)
	})
}
