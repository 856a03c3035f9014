package snapshots

import (
	"slices"
	"strings"
	"sync"

	"mars/cluster/daemon/export"
	"mars/cluster/model/diskstate"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
)

// exported has the exports of one snapshot: one for each volume that existed then, and that the replica still has.
type exported struct {
	info snapshot.Info
	list []*served
}

func (k *Keeper) newExported(snap *snapshot.Snapshot, info snapshot.Info, l volume.Layout) *exported {
	e := &exported{info: info}
	l = l.Cut(info.Size)
	for _, v := range l.Volumes() {
		part := schema.SnapshotPart{Snapshot: info.Name, Volume: v.Name}
		e.list = append(e.list, &served{k: k, info: info, snap: snap, layout: l, volume: v, part: part, name: export.DeviceName(k.r.Res, part)})
	}
	return e
}

// extent returns why this node cannot take a snapshot. For a replica that only lacks its last volumes, it returns the
// address at which the others end.
func (k *Keeper) extent(in plan.MemberState) (limit int64, refusal string) {
	if err := snapshot.MissingDir(k.cfg.Store); err != nil {
		return 0, err.Error()
	}
	attached := in.Member && in.Attach && !in.OtherDisk
	if attached && !in.Consistent() && in.Usable() {
		limit = diskstate.ConsistentSize(k.r.Links(), k.r.Res, k.r.Node)
		if limit > 0 {
			return limit, ""
		}
	}
	return 0, Refusal(in)
}

// layout returns the layout of the replica. eng can be nil.
func (k *Keeper) layout(eng *device.Engine) volume.Layout {
	if eng != nil {
		return eng.Layout()
	}
	return diskstate.Layout(k.r.Tree, k.r.Res, k.r.Node)
}

// atOnce calls do for all exports at the same time, because each can wait for the kernel.
func (e *exported) atOnce(do func(i int, x *served)) {
	var wg sync.WaitGroup
	for i, x := range e.list {
		wg.Go(func() { do(i, x) })
	}
	wg.Wait()
}

// closeRemoved ends the exports of the volumes that a layout lacks, even those in use.
func (e *exported) closeRemoved(l volume.Layout) {
	l = l.Cut(e.info.Size)
	e.list = slices.DeleteFunc(e.list, func(x *served) bool {
		if l.SizeOf(x.volume.Name) > 0 {
			return false
		}
		x.k.r.Log.Warn("a snapshot loses a volume that is removed", keySnapshot, x.name, "users", x.users())
		x.close()
		return true
	})
}

// preparing reports whether a block device is being made.
func (e *exported) preparing() bool { return slices.ContainsFunc(e.list, (*served).preparing) }

// users describes the users of all volumes; "" if there are none.
func (e *exported) users() string { return e.join(func(_ int, x *served) string { return x.users() }) }

// join joins a text about each volume. If there are several volumes, each text begins with the name of its device.
func (e *exported) join(about func(i int, x *served) string) string {
	var texts []string
	for i, x := range e.list {
		switch text := about(i, x); {
		case text == "":
		case len(e.list) > 1:
			texts = append(texts, x.name+": "+text)
		default:
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, "; ")
}

// close removes the block devices and ends the exports. If a device is in use, it returns the users, and without force
// it ends no export. With force it returns only users that stay: mounts and other devices.
func (e *exported) close(force bool) (users string, closed bool) {
	if !force { // steer creates the devices again that were removed in vain
		users = e.join(func(_ int, x *served) string { return x.detachUnused() })
		if users != "" {
			return users, false
		}
	}
	staying := make([]string, len(e.list))
	e.atOnce(func(i int, x *served) { staying[i] = x.close() })
	return e.join(func(i int, _ *served) string { return staying[i] }), true
}

// describe completes the state of a snapshot, and returns the states of its further volumes by their keys. e is nil if the
// snapshot is not exported.
func (e *exported) describe(s *schema.SnapshotState, info snapshot.Info, l volume.Layout) map[string]schema.SnapshotVolumeState {
	states := make(map[string]schema.SnapshotVolumeState)
	for _, v := range l.Cut(info.Size).Volumes() {
		states[schema.SnapshotPart{Snapshot: info.Name, Volume: v.Name}.Key()] = schema.SnapshotVolumeState{Start: v.Start, Size: v.Size}
	}
	if e != nil {
		for _, x := range e.list {
			states[x.part.Key()] = x.state()
		}
		s.Users = e.join(func(_ int, x *served) string { return states[x.part.Key()].Users })
		s.Problem = e.join(func(_ int, x *served) string { return states[x.part.Key()].Problem })
	}
	if first, ok := states[info.Name]; ok {
		s.Size = first.Size
		s.Socket = first.Socket
		s.Device = first.Device
	}
	delete(states, info.Name)
	if info.Ended != "" {
		return nil
	}
	return states
}
