package snapshots

import (
	"cmp"
	"math"

	"mars/cluster/model/space"
	"mars/internal/storage/snapshot"
)

// User is a resource that takes space on this node.
type User struct {
	Storage   *Storage
	Logs      int64 // bytes
	Checksums int64 // bytes in the file system of the logs
}

// ResyncRoom returns what the budget of the node offers to a further automatic resync.
func (r *Room) ResyncRoom() space.ResyncRoom {
	use, known := r.measure()
	if !known {
		return space.ResyncRoom{Limit: math.MaxInt64, Left: math.MaxInt64, Beside: math.MaxInt64, Whole: math.MaxInt64}
	}
	return use.Room()
}

// Yielding returns how many bytes checksums, snapshots and recovery windows give back when the logs need them.
func (r *Room) Yielding() int64 {
	use, _ := r.measure()
	if use.Separate {
		return 0
	}
	return use.Yielding
}

// ExpectResync tells the budget how many bytes the resync overwrites at most; 0 after it has copied everything.
func (st *Storage) ExpectResync(bytes int64) { st.resyncBytes.Store(bytes) }

// checkBudget returns why the pre-resync snapshot of a resync must not grow by so many bytes.
func (st *Storage) checkBudget(bytes int64) error {
	use, known := st.room.measure()
	if !known {
		return nil
	}
	return use.CheckGrowth(st.preResyncBytes(), bytes, st.resyncBytes.Load())
}

// measure returns the use of the file system that gets new snapshots. It takes no lock of a store, because each of them
// calls it while it saves blocks.
func (r *Room) measure() (use space.ResyncUse, known bool) {
	dir := cmp.Or(r.Dir, r.Root)
	free, total, err := r.FS.FreeSpace(dir)
	if err != nil || r.Users == nil {
		return use, false
	}
	use.Separate = r.Dir != "" && !r.hasLogs(dir, total)
	reserve := r.Reserve(total, !use.Separate)
	use.Size = total - reserve
	use.Free = free - reserve
	users := r.Users()
	use.Alone = len(users) == 1
	for _, user := range users {
		if !use.Separate {
			use.Logs += user.Logs
			use.Yielding += user.Checksums
		}
		user.Storage.addTo(&use)
	}
	return use, true
}

// addTo adds the snapshots of the resource to use.
func (st *Storage) addTo(use *space.ResyncUse) {
	var all int64
	for _, info := range st.List() {
		all += info.Bytes
	}
	all = max(all, snapshot.RecoveryWindowOf(st.Store).Timeline().Bytes) // a window includes the snapshots in it
	if all == 0 {
		return
	}
	var held int64
	if st.sparesPreResyncSnapshot() {
		held = st.preResyncBytes()
		use.Resyncs = append(use.Resyncs, held)
	}
	if !st.Protected() {
		use.Yielding += max(0, all-held)
	}
}

// preResyncBytes returns the size of the pre-resync snapshot; 0 if there is none.
func (st *Storage) preResyncBytes() int64 {
	if snap := st.Get(snapshot.PreResyncSnapshotName); snap != nil {
		return snap.Info().Bytes
	}
	return 0
}
