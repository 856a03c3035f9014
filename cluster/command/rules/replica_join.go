package rules

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/history"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/logfile"
	"mars/symlinktree"
)

// SyncSource is the primary that a replica copies from.
type SyncSource struct {
	Host   string
	Replay symlinktree.Replay
}

// FindSyncSource returns the designated primary and its position, or refuses if no disk can be copied from it.
func FindSyncSource(t symlinktree.Reader, r symlinktree.Resource, host string) (SyncSource, error) {
	p := schema.Primary.Of(r).Get(t)
	hint := fmt.Sprintf("make a member that has the right data primary: marsadm primary %s", r)
	switch {
	case p == "" || p == symlinktree.NoHost:
		return SyncSource{}, refusal.New(hint, "it has no designated primary to copy from")
	case p == host:
		return SyncSource{}, refusal.New(hint, "%s is its designated primary itself", host)
	case status.Unconfirmed(t, string(r), p):
		return SyncSource{}, refusal.New(hint, "its designated primary %s does not have the disk any more that it was primary with", p)
	case status.OtherDisk(t, string(r), p) && !schema.IsAttached.Of(r, p).Get(t):
		return SyncSource{}, refusal.New(fmt.Sprintf("marsadm why %s", r),
			"its designated primary %s does not have its own disk, so there is nothing to copy from", p)
	}
	if schema.HasEmergency.Of(r, p).Get(t) {
		return SyncSource{}, refusal.New("free space on "+p+" and wait until it is over", "its primary %s is in emergency mode", p)
	}
	at := schema.Replay.Of(r, p).Read(t)
	rep := at.V
	if at.State != schema.Present {
		return SyncSource{}, refusal.New("marsadm wait-cluster fetches the latest changes",
			"the position of its primary %s is not known: %v", p, cmp.Or(at.Err, errors.New("its replay link is missing")))
	}
	return SyncSource{p, rep}, nil
}

// PlanStartOver returns the links with which a replica begins at the start of the log in which the primary is, with nothing synced. The
// log is that of the replay link of the primary: while the primary recovers, it can be one of another host.
func PlanStartOver(t symlinktree.Reader, r symlinktree.Resource, host string, src SyncSource) ([]change.Op, error) {
	log := src.Replay.Log()
	batch := []change.Op{change.Set(schema.Replay.Of(r, host).To(symlinktree.Replay{Seq: log.Seq, Origin: log.Host}))}
	links := history.Read(t, r).Foot(src.Host, log)
	for _, l := range slices.Backward(links) {
		batch = append(batch, change.Set(schema.Version.Of(r, l.Seq, host).To(l)))
	}
	if len(links) == 0 {
		return nil, refusal.New("marsadm wait-cluster fetches the latest changes",
			"the version links of its primary %s for log %d are not known", src.Host, log.Seq)
	}
	return append(batch, change.Set(schema.SkipCheck.Of(r, host).To(schema.FirstLog{Seq: log.Seq}))), nil
}

// JoinResourceInput has what a plan for joining a resource depends on beside the tree.
type JoinResourceInput struct {
	Res  symlinktree.Resource
	Host string
	Disk
	DiskSize     int64
	FurtherSizes map[string]int64 // of the disks of the further volumes, by name
	Logs         []logfile.Info
	Force        bool
	Now          symlinktree.Stamp // for the ID
}

// CheckJoin refuses a join that cannot work. It runs twice: with the links that are known here, and after the latest ones have arrived.
func CheckJoin(t symlinktree.Reader, in JoinResourceInput) error {
	r, h := in.Res, in.Host
	unfinished := MustStartOver(t, r, h, schema.JoinCommand)
	repeated := unfinished && schema.Disk.Of(r, h).Is(t, in.Path)
	if schema.Disk.Of(r, h).Exists(t) && !in.Force && !repeated && !status.Unconfirmed(t, string(r), h) {
		text, hint := difference(t, r, h, in.Disk)
		hint = cmp.Or(refusal.Hint(CheckAllDisks(t, r, h)), hint)
		if unfinished {
			hint = fmt.Sprintf("its join with %s has not finished; marsadm leave-resource %s cancels it", schema.Disk.Of(r, h).Get(t), r)
		}
		return refusal.Exists.New(hint, "%s is a member already%s", h, text)
	}
	if !schema.Address.Of(h).Exists(t) {
		return refusal.New("", "%s has no address link in the cluster", h)
	}
	if key := schema.Key.Of(h).Get(t); key.Revoked {
		return refusal.New(fmt.Sprintf("on a member: marsadm set-key %s %s", h, input.ShellWord(key.Key)),
			"the cluster has revoked the key of %s, so it gets no data", h)
	}
	if err := CheckDiskUse(t, r, h, in.Disk); err != nil {
		return err
	}
	if !schema.Size.Of(r).Exists(t) {
		return refusal.NotFound.New("resources known here: "+Words(status.Resources(t)), "no such resource in the cluster")
	}
	if size := schema.Layout.Of(r).Get(t).SizeOf(volume.First); in.Size != 0 && in.Size != size {
		return refusal.New("leave the size out", "its size is %d, not %d", size, in.Size)
	}
	if err := CheckDiskSize(t, r, in.Disk, in.DiskSize); err != nil && !in.Force {
		return err
	}
	if err := checkJoinVolumes(t, in); err != nil {
		return err
	}
	src, err := FindSyncSource(t, r, h)
	if err != nil || in.Force || repeated {
		return err
	}
	return checkLeftovers(t, r, h, in.Logs, src.Replay.Seq)
}

// PlanBeginJoin sets the first link of a join.
func PlanBeginJoin(t symlinktree.Reader, in JoinResourceInput) change.Op {
	m := schema.Member{Resource: schema.ResourceID.Of(in.Res).Get(t), Command: schema.JoinCommand}
	return change.Set(schema.MemberID.Of(in.Res, in.Host).To(identify(t, in.Res, in.Host, m, in.Disk, in.Now)))
}

// PlanActivate makes the host a guest, so that marsd gets all links of the resource.
func PlanActivate(in JoinResourceInput) []change.Op {
	return []change.Op{
		change.Mkdir(schema.StatusDir.Of(in.Res, in.Host).Path),
		change.Set(schema.Device.Of(in.Res, in.Host).To(in.Device)),
		change.Set(schema.DeviceOn.Of(in.Res, in.Host).To(false)),
	}
}

// PlanJoin makes the disk a replica with nothing synced.
func PlanJoin(t symlinktree.Reader, in JoinResourceInput) ([]change.Op, error) {
	r, h := in.Res, in.Host
	src, err := FindSyncSource(t, r, h)
	if err != nil {
		return nil, err
	}
	start, err := PlanStartOver(t, r, h, src)
	if err != nil {
		return nil, err
	}
	batch := append(memberDirs(r, h), PlanBeginJoin(t, in), change.Set(schema.SyncStatus.Of(r, h).To(0)))
	// With --force: links about the old disk go before the new one is named.
	batch = append(batch, DeleteAll(t, schema.Resync.Of(r, h).Path, schema.SyncPos.Of(r, h).Path, schema.SyncSource.Of(r, h).Path)...)
	batch = append(batch, planJoinVolumes(t, in)...)
	batch = append(batch, memberLinks(r, h, in.Path, in.Device)...)
	if status.Unconfirmed(t, string(r), h) || (MustStartOver(t, r, h, schema.JoinCommand) && schema.Disk.Of(r, h).Exists(t)) {
		for at, e := range schema.Version.Row.In(t.List(r.Dir())) {
			if at.Host == h {
				batch = append(batch, change.Delete(e.Path))
			}
		}
	}
	return slices.Concat(batch, start[1:], start[:1]), nil // the position last: without it, marsd does not open the disk
}

// FirstLogDeleted reports whether the log with which the new replica of host begins has been deleted.
func FirstLogDeleted(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	rep, ok := schema.Replay.Of(r, host).Lookup(t)
	if !ok || !schema.Log.Of(r, rep.Seq, rep.Origin).Read(t).Deleted {
		return false
	}
	// If the primary writes a log of that name again, the deleted one belonged to an abandoned history.
	src, err := FindSyncSource(t, r, host)
	return err != nil || src.Replay.Seq != rep.Seq || src.Replay.Origin != rep.Origin
}

// checkJoinVolumes refuses a join unless it names a large enough disk for each further volume, and for no other.
func checkJoinVolumes(t symlinktree.Reader, in JoinResourceInput) error {
	r, l := in.Res, schema.Layout.Of(in.Res).Get(t)
	missing := VolumeNames(l.Volumes())
	hint := "marsadm join-resource " + string(r) + " DISK " + strings.Join(missing, "=DISK ") + "=DISK"
	for _, a := range in.Further {
		if _, err := FindVolume(t, r, a.Volume); err != nil {
			return err
		}
		if err := CheckDiskUse(t, r, in.Host, a); err != nil {
			return err
		}
		if err := CheckDiskSize(t, r, a, in.FurtherSizes[a.Volume]); err != nil {
			return err
		}
		missing = slices.DeleteFunc(missing, func(name string) bool { return name == a.Volume })
	}
	switch {
	case len(missing) > 0:
		return refusal.New(hint, "no disk is named for its volume %s", strings.Join(missing, ", "))
	case !l.IsPlain():
		return checkKnowVolumes(t, in.Host)
	}
	return nil
}

// planJoinVolumes sets the disks of a new member for the further volumes.
func planJoinVolumes(t symlinktree.Reader, in JoinResourceInput) (batch []change.Op) {
	for _, a := range in.Further {
		if v, ok := schema.Layout.Of(in.Res).Get(t).Find(a.Volume); ok {
			batch = append(batch, PlanDisk(in.Res, in.Host, v, a.Path))
		}
	}
	return batch
}

// CheckGuest refuses if host is not a guest.
func CheckGuest(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	switch {
	case status.IsMember(t, string(r), host):
		return refusal.New(fmt.Sprintf("marsadm leave-resource %s", r), "%s is a member of it, not a guest", host)
	case !schema.Device.Of(r, host).Exists(t):
		return refusal.NotFound.New("", "%s is no guest of it", host)
	}
	return nil
}
