package rules

import (
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/membership"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// This file has the rules by which marsd joins and leaves a resource with pool disks.

// AwaitsJoin reports whether the host of a replica still has to create or join the resource, or to finish that.
func AwaitsJoin(t symlinktree.Reader, r symlinktree.Resource, replica schema.PlacedReplica) bool {
	h := replica.Host
	switch disk := schema.Disk.Of(r, h).Read(t); {
	case pool.WasUsed(t, r, replica), membership.Deletion(t, r).State == membership.Decided:
		return false
	case disk.State == schema.Missing:
		return disk.Stamp < schema.Placed.Of(r).Read(t).Stamp // else it was taken out since
	}
	member := schema.MemberID.Of(r, h).Get(t)
	finished := (member.ID > 0 && member.Command == "") || schema.Attach.Of(r, h).Get(t) || schema.DiskSize.Of(r, h).Exists(t)
	return pool.Joined(t, r, replica) && !finished && !status.Unconfirmed(t, string(r), h)
}

// PlanCreatePlaced creates the resource on the first replica of a placement. It can resume after a part of its batches
// was applied.
func PlanCreatePlaced(t symlinktree.Reader, in CreateInput, p schema.Placement) ([][]change.Op, error) {
	if others := PeersOf(t, string(in.Res), in.Host); len(others) > 0 {
		return nil, refusal.Exists.New("", "a resource of that name exists on %s", Words(others))
	}
	if err := CheckSize(p.Size); err != nil {
		return nil, err
	}
	in.Size = p.Size
	in.DiskSize = p.Size
	in.First = p.FirstLog
	in.Force = true
	plan, err := PlanCreate(t, in)
	return plan.Batches, err
}

// PlanJoinPlaced joins the resource with new, zeroed disks. copies is false if they need no initial sync.
func PlanJoinPlaced(t symlinktree.Reader, in JoinResourceInput) (batch []change.Op, copies bool, err error) {
	if err := CheckDiskUse(t, in.Res, in.Host, in.Disk); err != nil {
		return nil, false, err
	}
	if batch, err = PlanJoin(t, in); err != nil || !beginsWithZeroes(t, in.Res, in.Host) {
		return batch, true, err
	}
	return append(batch, change.Set(schema.SyncStatus.Of(in.Res,
		in.Host).To(schema.Size.Of(in.Res).Get(t)))), false, nil
}

// PlanMovedRetention gives a new replica the retention of the one that it replaces, unless its node has set one.
func PlanMovedRetention(t symlinktree.Reader, r symlinktree.Resource, replica schema.PlacedReplica) []change.Op {
	link := schema.Retention.Of(r, replica.Host)
	policy := link.Parse(replica.Retention).V
	if policy.Keep == 0 || setting.Retention.InForce(t, r, replica.Host).Keep > 0 {
		return nil
	}
	return append(change.Mkdirs(schema.MemberLocalDir.Of(r, replica.Host)), change.Set(link.To(policy)))
}

// beginsWithZeroes reports whether host is one of the first replicas, and the primary still writes the log that began
// on a disk of zeroes.
func beginsWithZeroes(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	p := schema.Placed.Of(r).Get(t)
	src, err := FindSyncSource(t, r, host)
	if err != nil {
		return false
	}
	own, _ := p.On(host)
	creator, _ := p.On(src.Host)
	isFirstReplica := own.Replaces == "" && !own.Added
	sourceIsCreator := creator.ID == p.Creator && pool.Joined(t, r, creator)
	inFirstLog := src.Replay.Seq == p.FirstLog && src.Replay.Origin == src.Host
	return isFirstReplica && sourceIsCreator && inFirstLog && schema.Size.Of(r).Is(t, p.Size)
}

// PlanLeaveReleased ends a membership with the released replica id. Its node has joined while the request was
// withdrawn.
func PlanLeaveReleased(t symlinktree.Reader, r symlinktree.Resource, host, id string) []change.Op {
	switch {
	case !pool.Joined(t, r, schema.PlacedReplica{Host: host, ID: id}):
		return nil
	case schema.LastCopy.Of(r, host).Get(t): // this tree lacks the links of a new resource of that name
	case len(symlinktree.Members(t, r)) == 1 && !schema.Placed.Of(r).Exists(t):
		return PlanDelete(t, r, nil)
	}
	return PlanLeave(t, r, host)
}

// PlanDeletion deletes a resource and releases its pool disks. The release follows the link that decides the deletion,
// and the announcement is deleted last.
func PlanDeletion(t symlinktree.Reader, r symlinktree.Resource, logs []logfile.Info) []change.Op {
	batch := PlanDelete(t, r, logs)
	if schema.Placed.Of(r).Exists(t) {
		rest := slices.IndexFunc(batch, func(o change.Op) bool { return o.Kind == change.KindDelete })
		batch = slices.Concat(batch[:rest], PlanUnplace(change.After(t, batch[:rest]...), r, batch[rest:]))
	}
	return append(batch, DeleteAll(t, schema.Deleting.Of(r).Path)...)
}

// PlanDeletedLogs deletes the logs of a deleted resource. Those of a new resource of that name have higher numbers. A
// highest number that is newer than the deletion can belong to such a resource, whose other links arrive later.
func PlanDeletedLogs(t symlinktree.Reader, r symlinktree.Resource, logs []logfile.Info) (batch []change.Op) {
	below := int64(schema.Placed.Of(r).Get(t).FirstLog)
	size, highest := schema.Size.Of(r).Read(t), schema.MaxNr.Of(r).Read(t)
	deleted := max(size.Stamp, schema.Deleted.Of(r).Read(t).Stamp)
	if below == 0 && size.Deleted && highest.Stamp < deleted && len(symlinktree.Members(t, r)) == 0 {
		below = highest.V + 1
	}
	for _, l := range logs {
		if int64(l.Name.Seq) < below {
			batch = append(batch, change.Delete(schema.Log.For(r, l.Name).Path))
		}
	}
	return batch
}

// PlanForgetSettings removes the local settings of a former member, so that a later replica does not inherit them. A
// diskless client keeps attach-fuse, because its device is still in use.
func PlanForgetSettings(t symlinktree.Reader, r symlinktree.Resource, host string) (batch []change.Op) {
	paths := []string{schema.Retention.Of(r, host).Path}
	if !remote.IsDisklessClient(t, r, host) {
		paths = append(paths, schema.AttachFuse.Of(r, host).Path)
	}
	for _, path := range paths {
		if Has(t, path) && !schema.Disk.Of(r, host).Exists(t) {
			batch = append(batch, change.Unlink(path))
		}
	}
	return batch
}
