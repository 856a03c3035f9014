package snapshots

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/buildtag"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/setting"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/symlinktree"
)

// Storage is the store of the snapshots of a resource, with the rules for its space and for a disk that has changed. Its
// methods can be called from any goroutine.
type Storage struct {
	*snapshot.Store
	r    *replica.Replica
	dir  string // for the data; "": the directory of the resource
	room *Room

	resyncBytes atomic.Int64 // see ExpectResync
}

// OpenStorage opens the store. It completes cfg with what follows from r and room.
func OpenStorage(r *replica.Replica, room *Room, cfg snapshot.Config) *Storage {
	st := &Storage{r: r, dir: cfg.DataDir, room: room}
	cfg.FS = r.FS
	cfg.Log = r.Log
	cfg.Era = buildtag.Era(r.Links(), r.Node)
	cfg.Room = room.Check
	cfg.Protected = st.Protected
	cfg.SparesPreResyncSnapshot = st.sparesPreResyncSnapshot
	cfg.Budget = st.checkBudget
	st.Store = snapshot.Open(cfg)
	return st
}

// sparesPreResyncSnapshot reports whether the resync pauses when its pre-resync snapshot lacks space.
func (st *Storage) sparesPreResyncSnapshot() bool {
	return member.SparesSnapshot(st.r.Tree, st.r.Res, st.r.Node)
}

// CheckRoom returns why the snapshots must not grow by so many bytes, and the logs by so many.
func (st *Storage) CheckRoom(saved, logs int64) error {
	if st.dir != "" {
		if err := st.room.Check(st.dir, saved); err != nil {
			return err
		}
		return st.room.Check(st.r.Dir(), logs)
	}
	return st.room.Check(st.r.Dir(), saved+logs)
}

// LacksRoom returns why the snapshots of the resource must not grow; "" if they may.
func (st *Storage) LacksRoom() string {
	err := snapshot.MissingDir(st.Store)
	if err == nil {
		err = snapshot.Full(st.Store)
	}
	if err == nil {
		err = st.room.Check(st.r.Dir(), 0)
	}
	if err == nil {
		err = st.room.Check(cmp.Or(st.dir, st.r.Dir()), 0)
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// Protected reports whether the recovery window on this node is protected against the requests of other nodes.
func (st *Storage) Protected() bool {
	return setting.Protection.InForce(st.r.Tree, st.r.Res, st.r.Node)
}

// EndForeign drops the snapshots before marsd uses a disk that may not have its former content, because snapshots read
// their unchanged blocks from the disk. A different disk that stays closed drops nothing, because the right one can
// return. changed says that the disk is known not to be as this node has left it. replaced says that the fingerprint
// does not apply to its content.
func (st *Storage) EndForeign(ctx context.Context, s *symlinktree.Snapshot, in plan.MemberState, adopted, changed, replaced bool) error {
	faked := schema.Faked.Of(st.r.Res, st.r.Node).Read(s)
	oldest, has := snapshot.Oldest(st.Store)
	switch {
	case adopted:
		return st.EndAll(snapshot.ByOtherDisk, "primary --force has adopted another disk")
	case member.Read(s, st.r.Res, st.r.Node).Invalidated():
		window := snapshot.RecoveryWindowOf(st.Store)
		return errors.Join(window.ExpectSync(in.DiskPosition(), changed), window.Discard(ctx, history.BranchOf(s, st.r.Res, in.DiskPosition().Log)))
	case faked.V.All && replaced && has && !oldest.After(faked.Stamp.Time()):
		return snapshot.RecoveryWindowOf(st.Store).ExpectFakeSync()
	}
	return nil
}

// EndOtherLayout drops the snapshots before the disks are opened with a layout in which addresses have another meaning.
func (st *Storage) EndOtherLayout(s *symlinktree.Snapshot, l volume.Layout) error {
	if was := schema.ReplicaLayout.Of(st.r.Res, st.r.Node).Get(s); was.Reads(l) {
		return nil
	}
	return st.EndAll(snapshot.ByOtherDisk, "the resource has other volumes than this replica had")
}

// DeleteAll deletes the snapshots of users after this node has left the resource.
func (st *Storage) DeleteAll() (err error) {
	for _, info := range st.List() {
		err = errors.Join(err, st.Delete(info.Name))
	}
	if st.dir != "" {
		_ = st.r.FS.Remove(st.dir) // it may be missing, or have files of another program
	}
	return err
}
