package rules

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/membership"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in replica*.go checks and plans the life cycle of a replica: create, join, invalidate, leave and delete, and
// the rotation and deletion of logs. It does no I/O; package ops carries the plans out.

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

// CreateInput has what a plan for a new resource depends on beside the tree.
type CreateInput struct {
	Res  symlinktree.Resource
	Host string
	Disk
	DiskSize int64
	Block    int64          // logical block size of the disk
	Logs     []logfile.Info // in the resource's directory on this node
	Force    bool
	Now      symlinktree.Stamp // for the IDs
	First    int               // number of the first log; 0: the next free one
}

// CreatePlan is the result of PlanCreate.
type CreatePlan struct {
	Size    int64
	First   int // number of the first log
	Batches [][]change.Op
}

// PlanCreate returns the batches that create a resource, or refuses. It can resume after a part of its batches was
// applied.
func PlanCreate(t symlinktree.Reader, in CreateInput) (CreatePlan, error) {
	r, h := in.Res, in.Host
	p := CreatePlan{Size: in.Size}
	p.Size = cmp.Or(p.Size, in.DiskSize/PageSize*PageSize)
	if err := checkCreate(t, in, p.Size); err != nil {
		return p, err
	}
	old := schema.MaxNr.Of(r).Get(t)
	begun, _ := membership.Beginning(t, r, h)
	p.First = cmp.Or(in.First, begun.FirstLog, firstLog(old))
	if p.First <= 0 {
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
		change.Set(schema.Version.Of(r, n-1, h).To(before)),
		change.Set(schema.Version.Of(r, n, h).To(now)),
	)
	if n > 1 {
		second = append(second, change.Set(schema.SkipCheck.Of(r, h).To(schema.FirstLog{Seq: n})))
	}
	second = append(second, change.Set(schema.MaxNr.Of(r).To(int64(n))),
		change.Set(schema.Replay.Of(r, h).To(symlinktree.Replay{Seq: n, Origin: h})))
	first, member := planNewResource(t, in, n)
	p.Batches = [][]change.Op{
		append(first, change.Set(schema.Size.Of(r).To(p.Size))),
		second,
		{change.Set(schema.Attach.Of(r, h).To(true)), change.Set(schema.MemberID.Of(r, h).To(member.Finished()))},
	}
	return p, nil
}

// planNewResource sets the IDs, creates the first log, and deletes the links that describe the content of an earlier resource.
func planNewResource(t symlinktree.Reader, in CreateInput, firstLog int) (batch []change.Op, m schema.Member) {
	r, h := in.Res, in.Host
	m = schema.Member{Resource: newResourceID(t, r, in.Now), Command: schema.CreateCommand, FirstLog: firstLog}
	m = identify(t, r, h, m, in.Disk, in.Now)
	if m.Resource != schema.ResourceID.Of(r).Get(t) {
		for _, mark := range schema.Mark.Row.In(t.List(r.Dir())) {
			batch = append(batch, change.Delete(mark.Path))
		}
		batch = append(batch, change.Set(schema.ResourceID.Of(r).To(m.Resource)))
	}
	batch = append(batch, change.Set(schema.MemberID.Of(r, h).To(m)))
	log := logfile.Name{Seq: firstLog, Host: h}
	if !slices.ContainsFunc(in.Logs, func(l logfile.Info) bool { return l.Name == log && l.Size == 0 }) {
		batch = append(batch, change.CreateLog(schema.Log.For(r, log).Path))
	}
	return append(batch, DeleteAll(t, schema.GrowTo.Of(r).Path, schema.GrownByZeroes.Of(r).Path)...), m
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

func checkCreate(t symlinktree.Reader, in CreateInput, size int64) error {
	r, h := in.Res, in.Host
	if err := CheckDiskUse(t, r, h, in.Disk); err != nil {
		return err
	}
	switch {
	case size > in.DiskSize:
		return refusal.New("enlarge the disk, or ask for less", "size %d is more than the %d bytes of %s", size, in.DiskSize, in.Path)
	case size <= MinDisk:
		return refusal.New("", "%d bytes are too few for a resource: more than %d are needed", size, MinDisk)
	case in.Force:
		return nil
	case isCreating(t, r, h):
		return checkSoleCreator(t, r, h)
	}
	if err := CheckNew(t, r); err != nil {
		return err
	}
	return checkLeftovers(t, r, h, in.Logs, 0)
}

// checkSoleCreator refuses to complete a creation after another node has created a resource of that name.
func checkSoleCreator(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if !membership.Overtaken(t, r, host) {
		return nil
	}
	return refusal.Exists.New(fmt.Sprintf("marsadm leave-resource %s cancels the unfinished creation on %s", r, host),
		"another node has created it meanwhile")
}

// CheckNew refuses to create a resource that has members, or is being created in pools.
func CheckNew(t symlinktree.Reader, r symlinktree.Resource) error {
	if schema.Placed.Of(r).Exists(t) && !schema.Size.Of(r).Exists(t) {
		return refusal.Exists.New(fmt.Sprintf("repeat the command with --size instead of the disk; marsadm delete-resource %s cancels it", r),
			"it is being created in pools")
	}
	for _, m := range append(status.Peers(t, string(r)), membership.Beginners(t, r)...) {
		if isCreating(t, r, m) {
			return refusal.Exists.New(fmt.Sprintf("repeat the command there; marsadm delete-resource %s cancels it", r),
				"it is being created on %s", m)
		}
		if schema.Replay.Of(r, m).Exists(t) && !schema.Disk.Of(r, m).Read(t).Deleted {
			return refusal.Exists.New(fmt.Sprintf("marsadm join-resource %s DISK makes this node a further member", r),
				"it exists already: members %s",
				Words(status.Members(t, string(r))))
		}
	}
	return nil
}

// checkLeftovers refuses to create a replica while there are logs or version links of an earlier membership whose number is at least
// from.
func checkLeftovers(t symlinktree.Reader, r symlinktree.Resource, host string, logs []logfile.Info, from int) error {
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
