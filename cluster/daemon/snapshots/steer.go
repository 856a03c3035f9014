package snapshots

import (
	"context"
	"sync"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
)

// leftoverTimeout limits how long users of a leftover wait for a disk that is not attached.
const leftoverTimeout = 2 * time.Minute

// steerExports exports each snapshot that can be read, and ends the other exports.
func (k *Keeper) steerExports(list []snapshot.Info, eng *device.Engine, in func() plan.MemberState) {
	live := make(map[string]snapshot.Info, len(list))
	for _, s := range list {
		if s.Ended == "" && (k.taking == nil || k.taking.spec.Token != s.Token) {
			live[s.Name] = s
		}
	}
	k.closeExports(live, eng)
	k.checkLeftovers(live, eng, in)
	if eng == nil || k.cfg.Open == nil || k.cfg.Ends() {
		return
	}
	poll := time.Since(k.lastPoll) >= k.cfg.Poll
	if poll {
		k.lastPoll = time.Now()
	}
	for _, info := range list {
		x := k.exports[info.Name]
		if _, ok := live[info.Name]; x == nil && ok && in().Synced > 0 { // else marsd has not compared the disk with its samples
			if s := k.cfg.Store.Get(info.Name); s != nil {
				x = k.newExported(s, info, eng.Layout())
				k.exports[info.Name] = x
			}
		}
		if x != nil {
			for _, one := range x.list {
				one.steer(eng, poll)
			}
		}
	}
}

// closeExports ends the exports of snapshots and volumes that cannot be read any more, all at once.
func (k *Keeper) closeExports(live map[string]snapshot.Info, eng *device.Engine) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for name, x := range k.exports {
		s, alive := live[name]
		alive = alive && s.Token == x.info.Token
		if alive && eng != nil {
			x.closeRemoved(eng.Layout())
			continue
		}
		delete(k.exports, name)
		if alive && k.cfg.Ends() && !s.Temporary {
			wg.Go(func() { x.atOnce(func(_ int, one *served) { one.leave() }) })
		} else {
			wg.Go(func() { x.close(true) })
		}
	}
}

// checkLeftovers drops the leftovers that this marsd will not serve.
func (k *Keeper) checkLeftovers(live map[string]snapshot.Info, eng *device.Engine, in func() plan.MemberState) {
	if !k.looked {
		for part := range export.SavedDevices(k.r.Tree.Snapshot(), k.r.Res, k.r.Node) {
			if left, ok := k.cfg.Leftovers[part]; !ok || left.Index < 0 {
				k.forgetDevice(part)
			}
		}
	}
	for part, left := range k.cfg.Leftovers {
		s, alive := live[part.Snapshot]
		alive = alive && (eng == nil || eng.Layout().Cut(s.Size).SizeOf(part.Volume) > 0)
		saved, known := k.deviceLink(part).Lookup(k.r.Tree)
		deviceContinues := known && saved.Index == left.Index && (saved.Flushed || !s.Writable)
		same := left.Index < 0 || deviceContinues
		servable := alive && same && in().Member && in().Attach
		if !servable || time.Since(k.started) >= leftoverTimeout {
			k.dropLeftover(part)
		}
	}
}

// dropLeftover removes the leftover of a volume of a snapshot, if there is one. Its users get errors.
func (k *Keeper) dropLeftover(part schema.SnapshotPart) {
	left, ok := k.cfg.Leftovers[part]
	if !ok {
		return
	}
	delete(k.cfg.Leftovers, part)
	k.r.Log.Warn("removing the device that an earlier marsd has left of a snapshot", keySnapshot, export.DeviceName(k.r.Res, part))
	left.Waiting.Close()
	if left.Index >= 0 {
		k.dropDevice(part, left.Index)
	}
}

// dropDevice removes a kernel device that marsd does not manage, even if it is in use.
func (k *Keeper) dropDevice(part schema.SnapshotPart, index int) {
	if err := k.cfg.Block.Drop(context.Background(), export.DeviceName(k.r.Res, part), index, true); err != nil {
		k.r.Log.Error("cannot remove the block device of a snapshot", keySnapshot, export.DeviceName(k.r.Res, part), logkey.Err, err)
	}
	k.forgetDevice(part)
}

func (k *Keeper) deviceLink(part schema.SnapshotPart) *schema.Link[schema.SnapshotIndex] {
	return schema.SnapshotDevice.Of(k.r.Res, k.r.Node, part.Key())
}

// saveDevice stores the index of a kernel device for the next marsd.
func (k *Keeper) saveDevice(part schema.SnapshotPart, index int, flushed bool) error {
	return k.r.Tree.Set(k.deviceLink(part).To(
		schema.SnapshotIndex{KernelIndex: schema.KernelIndex(k.cfg.Block.Remember(index)), Flushed: flushed}))
}

// forgetDevice removes the stored index, so that no marsd serves that device again.
func (k *Keeper) forgetDevice(part schema.SnapshotPart) {
	if link := k.deviceLink(part); link.Exists(k.r.Tree) {
		if err := k.r.Tree.Unlink(link.Path); err != nil {
			k.r.Log.Error("cannot remove link", logkey.Path, link.Path, logkey.Err, err)
		}
	}
}
