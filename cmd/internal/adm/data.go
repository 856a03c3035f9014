package adm

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"

	"mars/cluster/status"
	"mars/cmd/internal/macro"
	"mars/symlinktree"
)

func dataVerbs() []verb {
	return []verb{
		{name: "invalidate", args: "RES", help: "discard this replica and copy what differs", res: oneRes, watch: true, each: exclusive(invalidate)},
		{name: "fake-sync", args: "RES", help: "declare the disk equal to the primary's without looking (only for fresh disks)", res: oneRes, each: exclusive(fakeSync)},
		{name: "set-replay", args: "RES NR", help: "let replay go on at the start of log NR (for experts)", hidden: true, res: oneRes, min: 1, max: 1, each: exclusive(setReplay)},
		{name: "resize", args: "RES [SIZE]", help: "enlarge a resource whose disks have grown", res: oneRes, max: 1, each: resize},
	}
}

// checkInvalidate refuses to invalidate a replica that cannot be copied again. It is pure.
func checkInvalidate(t status.Tree, r symlinktree.Resource, host string, force bool) error {
	if !has(t, r.DataPath(host)) {
		return refuse(fmt.Sprintf("marsadm join-resource %s DISK", r), "%s does not store it", host)
	}
	if err := checkConfirmed(t, r, host); err != nil {
		return err
	}
	if err := checkNotPrimary(t, r, host, force); err != nil {
		return err
	}
	_, err := findSource(t, r, host)
	return err
}

// planDiscardReplica marks nothing of the disk as synced, and deletes the position of host and its version links from the log of the
// source on.
func planDiscardReplica(t status.Tree, r symlinktree.Resource, host string, src source) []op {
	batch := []op{set(r.SyncStatusPath(host), "0")}
	for _, e := range t.List(r.Dir()) {
		if n, h, ok := symlinktree.NumberedOf(filepath.Base(e.Path), "version"); ok && h == host && n >= src.replay.Seq {
			batch = append(batch, del(e.Path))
		}
	}
	batch = append(batch, delAll(t, r.SyncPosPath(host))...)
	return append(batch, del(r.ReplayPath(host)))
}

func invalidate(ctx context.Context, j *job) error {
	if err := errors.Join(j.needDaemon(ctx), j.needHost()); err != nil {
		return err
	}
	if err := checkInvalidate(j.tree, j.r, j.host, j.forced()); err != nil {
		return err
	}
	if err := j.confirmSource(ctx); err != nil {
		return err
	}
	now := j.context(string(j.r)).Report(j.host) // first, because a closed disk has no current state
	src, err := findSource(j.tree, j.r, j.host)
	if err == nil && !j.forced() {
		err = checkNewLog(now, src)
	}
	if err != nil {
		return err
	}
	j.warnOnlyHere(othersOf(j.tree, j.r, j.host), "")
	until := []string{"is-syncing", "is-copying", "is-replaying", "is-attached"}
	if j.forced() {
		until = []string{"is-syncing", "is-attached"} // a running sync would publish how much it has copied, and replay its position
	}
	before := planRestoreSwitches(j.tree, j.r, j.host)
	if err := j.closeDisk(ctx, until...); err != nil {
		return err
	}
	x, err := j.askResync(ctx, lacksLog(now))
	if err == nil && !j.forced() && !j.opt.dryRun {
		err = j.confirmSameSource(ctx, src.host)
	}
	if err != nil {
		return errors.Join(err, j.apply(before)) // the replica is still intact
	}
	size, _ := j.tree.Get(j.r.SizePath())
	x.printAmounts(j, macro.Number(size))
	for range joinRounds {
		again, err := j.invalidateOnce(ctx, x)
		if err != nil || !again {
			return err
		}
	}
	return fmt.Errorf("%w, %d times; try again", errRace, joinRounds)
}

// confirmSource asks the members for their latest links, and refuses if the replica cannot be copied again from the primary. With
// --force a silent primary causes only a warning.
func (j *job) confirmSource(ctx context.Context) error {
	dead, err := j.waitCluster(ctx, string(j.r), exchangeChanges)
	if err != nil {
		return err
	}
	if err := checkInvalidate(j.tree, j.r, j.host, j.forced()); err != nil {
		return err
	}
	if p, _ := j.tree.Get(j.r.PrimaryPath()); slices.Contains(dead, p) {
		const silent = "%s, the primary to copy from, does not answer: "
		if !j.forced() {
			return refuse(fmt.Sprintf("marsadm why %s; --force discards the replica anyway", j.r), silent+"the replica on %s is unchanged", p, j.host)
		}
		j.warn(silent+"until it does there is no usable replica on %s", p, j.host)
	}
	return nil
}

// confirmSameSource repeats confirmSource right before the replica is discarded: closeDisk and askResync can take minutes. It also
// refuses if another host has become primary, because that host may lack writes of the replica.
func (j *job) confirmSameSource(ctx context.Context, source string) error {
	if err := j.confirmSource(ctx); err != nil {
		return err
	}
	if p := get(j.snap(), j.r.PrimaryPath()); p != source {
		return refuse(fmt.Sprintf("marsadm why %s", j.r), "the primary has changed from %s to %s; the replica on %s is unchanged", source, p, j.host)
	}
	return nil
}

// closeOrder has the switches in the order in which closeDisk turns them off.
var closeOrder = []string{symlinktree.SwitchAttach, symlinktree.SwitchSync, symlinktree.SwitchConnect, symlinktree.SwitchAllowReplay}

// planRestoreSwitches returns the operations that restore the present switches of a host.
func planRestoreSwitches(t status.Tree, r symlinktree.Resource, host string) (back []op) {
	for _, sw := range closeOrder {
		if v, ok := t.Get(r.TodoPath(host, sw)); ok {
			back = append(back, set(r.TodoPath(host, sw), v))
		}
	}
	return back
}

// closeDisk turns off all switches of the resource, and waits until these links are 0. If that fails, it restores the switches. With
// --force it does not wait for a dead host.
func (j *job) closeDisk(ctx context.Context, until ...string) error {
	if j.hostRuns() {
		if err := j.awaitFree(ctx, j.host, false); err != nil {
			return err // --force does not apply here: the device has users
		}
	}
	back := planRestoreSwitches(j.tree, j.r, j.host)
	var off []op
	for _, sw := range closeOrder {
		off = append(off, set(j.r.TodoPath(j.host, sw), "0"))
	}
	if err := j.apply(off); err != nil || j.forced() && !j.opt.dryRun && !j.hostRuns() {
		return err
	}
	var links []linkIs
	for _, name := range until {
		links = append(links, linkIs{path: j.r.ActualPath(j.host, name), want: "0"})
	}
	if err := j.awaitLinks(ctx, "the disk is closed", links...); err != nil {
		return errors.Join(err, j.apply(back))
	}
	return nil
}

// invalidateOnce discards the replica and starts a new copy at the present log of the primary. again is true if that log was deleted
// meanwhile.
func (j *job) invalidateOnce(ctx context.Context, x resync) (again bool, err error) {
	src, err := findSource(j.tree, j.r, j.host)
	if err != nil {
		return false, err
	}
	// This can fail, so it comes before anything is discarded.
	start, err := planStartOver(j.tree.Snapshot(), j.r, j.host, src)
	if err != nil {
		return false, err
	}
	// The sync reads at its start what it has to compare.
	if err := j.apply(append(x.ops(j.tree, j.r, j.host), planDiscardReplica(j.tree.Snapshot(), j.r, j.host, src)...)); err != nil {
		return false, err
	}
	if err := j.purgeUnrecorded(); err != nil {
		return false, err
	}
	if err := j.apply(start); err != nil {
		return false, err
	}
	_, late := j.waitCluster(ctx, string(j.r), exchangeChanges)
	if late == nil && j.checkRace() != nil {
		return true, nil
	}
	// The old replica is discarded already, so the new one is started even if the peers have not answered.
	on := []op{}
	for _, sw := range []string{symlinktree.SwitchAttach, symlinktree.SwitchConnect, symlinktree.SwitchAllowReplay} {
		on = append(on, set(j.r.TodoPath(j.host, sw), "1"))
	}
	if err := j.apply(on); err != nil {
		return false, err
	}
	if err := j.apply([]op{set(j.r.TodoPath(j.host, symlinktree.SwitchSync), "1")}); err != nil {
		return false, err
	}
	if late != nil {
		return false, j.pendingError(late, src.host)
	}
	j.done("%s copies what differs of resource %s from %s; marsadm view %s shows the progress\n", j.host, j.r, src.host, j.r)
	return false, nil
}

func fakeSync(ctx context.Context, j *job) error {
	size, ok := j.tree.Get(j.r.SizePath())
	if !ok {
		return refuse("", "its size is not known")
	}
	if checkNotPrimary(j.tree, j.r, j.host, false) != nil {
		j.done("%s is primary of %s: fake-sync is for secondaries\n", j.host, j.r)
		return nil
	}
	if err := errors.Join(j.awaitDaemonIfLocked(ctx), j.needHost()); err != nil {
		return err
	}
	todo := j.r.TodoPath(j.host, symlinktree.SwitchSync)
	before, _ := j.tree.Get(todo)
	if err := j.apply([]op{set(todo, "0")}); err != nil {
		return err
	}
	if j.daemonRuns() || j.opt.dryRun {
		if err := j.awaitLinks(ctx, "the sync has stopped", linkIs{path: j.r.ActualPath(j.host, "is-syncing"), want: "0"}); err != nil {
			// fake-sync has not taken effect: the sync goes on.
			if symlinktree.Switch(before) {
				j.warn("fake-sync has no effect: the sync of %s goes on", j.host)
				return errors.Join(err, j.apply([]op{set(todo, before)}))
			}
			return err
		}
	}
	batch := []op{set(j.r.FakedPath(j.host), "1")}
	batch = append(batch, delAll(j.tree, j.r.ResyncPath(j.host))...) // the map of an incremental sync does not include later differences
	return j.apply(append(batch, set(j.r.SyncStatusPath(j.host), size)))
}

// checkResize returns the new size, or refuses. wanted is 0 for the largest possible size. It is pure.
func checkResize(t status.Tree, r symlinktree.Resource, host string, wanted int64) (int64, error) {
	if v, _ := t.Get(r.ActualPath(host, "is-primary")); !symlinktree.Switch(v) {
		p, _ := t.Get(r.PrimaryPath())
		return 0, refuse("run it there", "only the actual primary can enlarge it; designated primary: %s", orMissing(p))
	}
	if s := status.DetectSplit(t, string(r)); s.Found {
		return 0, refuse("resolve it first", "split brain between %s and %s", s.Host1, s.Host2)
	}
	text, _ := t.Get(r.SizePath())
	now, possible := macro.Number(text), status.PossibleSize(t, string(r))/pageSize*pageSize
	if wanted == 0 {
		wanted = possible
	}
	switch {
	case possible == 0:
		return 0, refuse("marsadm up on every member, then marsadm wait-cluster", "the disk size of a member is not known (no actsize link)")
	case wanted > possible:
		return 0, refuse("enlarge the disks of all members first", "size %d is more than the smallest disk holds (%d)", wanted, possible)
	case wanted < now:
		return 0, refuse("a resource can only grow", "size %d is less than the present %d", wanted, now)
	}
	return wanted, nil
}

// publishDiskSize publishes the size of the disk of this node, which may have grown a moment ago. The other members do so when they are
// asked for news.
func (j *job) publishDiskSize() error {
	disk, member := j.tree.Get(j.r.DataPath(j.host))
	if !member || j.host != j.node {
		return nil
	}
	size, err := j.env.DiskSize(disk, false)
	if err != nil {
		return nil // marsd publishes the size of a disk that only it can open
	}
	text, path := strconv.FormatInt(size, 10), j.r.ActSizePath(j.host)
	if known, _ := j.tree.Get(path); known == text {
		return nil
	}
	return j.apply([]op{set(path, text)})
}

func resize(ctx context.Context, j *job) error {
	wanted := int64(0)
	if len(j.args) > 0 {
		var err error
		if wanted, err = ParseSize(j.args[0]); err != nil {
			return usage("%v", err)
		}
	}
	if err := j.needDaemon(ctx); err != nil {
		return err
	}
	if _, err := j.waitCluster(ctx, string(j.r), exchangeChanges); err != nil {
		return err
	}
	if err := j.publishDiskSize(); err != nil {
		return err
	}
	size, err := checkResize(j.tree, j.r, j.host, wanted)
	if err != nil {
		return err
	}
	text, when := strconv.FormatInt(size, 10), "now"
	if before, _ := j.tree.Get(j.r.SizePath()); macro.Number(before) == size {
		when = "already; to let it grow, enlarge the disks of all members first"
	} else {
		for _, o := range []op{set(j.r.SyncStatusPath(j.host), text), set(j.r.SizePath(), text)} {
			if err := j.apply([]op{o}); err != nil {
				return err
			}
		}
	}
	// marsd publishes the size of an open device only where it can change that.
	if p := j.r.ActualPath(j.host, "device-size"); has(j.tree, p) && !j.opt.noWait {
		if err := j.awaitLinks(ctx, "the device has grown", linkIs{path: p, want: text, literal: true}); err != nil {
			return err
		}
	}
	j.done("resource %s has %s bytes %s\n", j.r, text, when)
	j.warnOldSize(size)
	return nil
}
