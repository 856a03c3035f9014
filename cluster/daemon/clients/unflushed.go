package clients

import (
	"errors"
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/internal/sys/linux"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// A failover in synchronous mode and a power cut keep the flushed writes, and so the epoch. They can lose other
// answered writes. A diskless client resends those. A client of the primary does not, and its next FLUSH would succeed
// without them, so it is refused. idle.go exempts the addresses that have no such writes.

// noEpoch replaces the epoch of such a client. No content has it.
const noEpoch symlinktree.Stamp = 1

// resends reports whether the clients of a host write through an attachment.
func resends(t schema.Reader, r symlinktree.Resource, host string) bool {
	return schema.OpenOrder.Of(r, host).Exists(t)
}

// mayLoseUnflushed reports whether a failover in synchronous mode promotes node. current is its last log. A clean
// shutdown of the old primary proves nothing: it may have started again without contact.
func mayLoseUnflushed(s *symlinktree.Snapshot, r symlinktree.Resource, node string, current logfile.Name) bool {
	_, forced := failover.Accepted(s, r, node, current)
	takesOver := forced || current.Host != node // marsadm may have been killed before it wrote accept-loss
	return takesOver && isLossless(s, r, node) && slices.ContainsFunc(symlinktree.Members(s, r), func(m string) bool {
		return m != node && schema.SyncModeInForce.Of(r, m).Get(s).Members > 0
	})
}

// refuseInherited refuses the addresses that earlier primaries have recorded.
func (g *Registry) refuseInherited() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.markInherited(func(string) symlinktree.Stamp { return noEpoch })
}

// markInherited durably records an epoch for each address of earlier primaries that is not connected here. g.mu is held.
func (g *Registry) markInherited(epochOf func(address string) symlinktree.Stamp) (err error) {
	for _, r := range g.addresses.records(g.validity()) {
		if !resends(g.r.Tree, g.r.Res, r.host) && g.addresses.open[r.address] == nil {
			err = errors.Join(err, g.r.Tree.Touch(g.addresses.link(r.address).To(epochOf(r.address))))
		}
	}
	return errors.Join(err, g.addresses.sync())
}

// NoteLog settles the unflushed writes of a node without a device. current is the log in which it stands.
func (g *Registry) NoteLog(s *symlinktree.Snapshot, current logfile.Name) {
	if current.Host == g.r.Node {
		g.noteFork(s)
	} else if !schema.Primary.Of(g.r.Res).Is(s, g.r.Node) {
		g.Flushed() // a killed marsd has not recorded that
	}
}

// noteFork refuses the clients of a former primary if that has writes that the designated primary lacks. The designated
// primary knows neither the processes nor the last addresses of the former one.
func (g *Registry) noteFork(s *symlinktree.Snapshot) {
	p := schema.Primary.Of(g.r.Res).Get(s)
	if p == g.r.Node || !schema.Disk.Of(g.r.Res, p).Exists(s) || resends(s, g.r.Res, g.r.Node) ||
		history.Read(s, g.r.Res).Relate(g.r.Node, p).Kind != history.Diverged {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.processes.list {
		if p.Epoch != noEpoch {
			p.Epoch = noEpoch
			g.processes.save()
		}
	}
	g.addresses.logFailure(g.addresses.refuseOwn())
}

// Flushed records that all answered writes are durable, and that no client of this marsd writes to the log any more.
func (g *Registry) Flushed() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.addresses.anyRecorded() {
		batches, _ := g.writes.count()
		g.promise(batches, g.log.End())
	}
	g.writes.setBootState(bootInOrder)
	if a := &g.addresses; a.boot().Is(g.r.Tree, linux.BootID()) {
		a.logFailure(a.forgetBoot())
	}
}

// noteConnected records the boot for the addresses that stay connected while this node becomes primary.
func (g *Registry) noteConnected() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if a := &g.addresses; len(a.open) > 0 {
		a.logFailure(a.noteBoot())
	}
}

// refuseOwn refuses the addresses that this node has recorded. The records keep their age, so that marsadm admit-clients
// also applies if it has not arrived yet.
func (a *addresses) refuseOwn() (err error) {
	for _, r := range a.recordsOf(a.r.Node) {
		if path, value := a.link(r.address).To(noEpoch); r.epoch != noEpoch {
			err = errors.Join(err, a.r.Tree.SetAt(path, value, r.since+1), a.sync())
		}
	}
	return err
}

func (a *addresses) boot() *schema.Link[string] { return schema.UnflushedBoot.Of(a.r.Res, a.r.Node) }

// noteBoot makes durable that the recorded addresses can write in this boot. An attachment on the primary does not
// protect them, because a power cut ends both.
func (a *addresses) noteBoot() error {
	t := a.r.Tree
	r := a.r.Res
	node := a.r.Node
	primary := schema.Primary.Of(r).Is(t, node) || schema.IsPrimary.Of(r, node).Get(t)
	if (!primary && resends(t, r, node)) || linux.BootID() == "" {
		return nil
	}
	if err := a.sync(); err != nil || a.boot().Exists(a.r.Tree) {
		return err
	}
	return a.writeBoot()
}

func (a *addresses) writeBoot() error {
	return errors.Join(a.r.Tree.Touch(a.boot().To(linux.BootID())), a.syncLocal())
}

// checkBoot refuses the recorded addresses if the machine has stopped before their writes were durable.
func (a *addresses) checkBoot() error {
	if boot, ok := a.boot().Lookup(a.r.Tree); !ok || boot == linux.BootID() {
		return nil
	}
	if err := a.refuseOwn(); err != nil {
		return err
	}
	return a.forgetBoot()
}

func (a *addresses) forgetBoot() error {
	return errors.Join(a.r.Tree.Unlink(a.boot().Path), a.syncLocal())
}

func (a *addresses) sync() error {
	return a.r.Tree.SyncDir(schema.StatusDir.Of(a.r.Res, a.r.Node).Path)
}

func (a *addresses) syncLocal() error {
	return a.r.Tree.SyncDir(schema.MemberLocalDir.Of(a.r.Res, a.r.Node).Path)
}

func (a *addresses) logFailure(err error) {
	if err != nil {
		a.r.Log.Error("cannot record which clients can have unflushed writes", logkey.Err, err)
	}
}
