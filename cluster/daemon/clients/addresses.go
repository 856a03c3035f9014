package clients

import (
	"fmt"
	"path"
	"slices"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// maxAddresses is the most addresses that a node records for a resource.
const maxAddresses = 4096

// addresses are the clients of the NBD port. Their records are links, because such a client can reach the next primary.
type addresses struct {
	r    *replica.Replica
	open map[string]*session
}

// session has the open connections of an address.
type session struct {
	connections int
	// mayReturn: a connection has ended without a disconnect request. The record then stays, because a later connection
	// can belong to another program at that address.
	mayReturn bool
}

// record is the link of an address.
type record struct {
	host, address string
	epoch, since  symlinktree.Stamp
}

// recordsOf returns the records that a host has written.
func (a *addresses) recordsOf(host string) (list []record) {
	prefix := schema.Client.Of(a.r.Res, host, "").Path
	for at, e := range schema.Client.Row.In(a.r.Tree.Snapshot().ListPrefix(path.Dir(prefix), path.Base(prefix))) {
		list = append(list, record{host, at.Key, a.link(at.Key).Parse(e.Value).V, e.Stamp})
	}
	return list
}

// anyRecorded reports whether this node has the record of an address.
func (a *addresses) anyRecorded() bool { return len(a.recordsOf(a.r.Node)) > 0 }

// records returns the records that count, of members and former members.
func (a *addresses) records(v validity) (list []record) {
	s := a.r.Tree.Snapshot()
	list = a.recordsOf(a.r.Node) // a diskless client need not be a member
	for at := range schema.Disk.Row.In(s.Dir(a.r.Res.Dir())) {
		if at.Host != a.r.Node && !trust.IsBackup(s, at.Host) {
			list = append(list, a.recordsOf(at.Host)...)
		}
	}
	return slices.DeleteFunc(list, func(r record) bool { return r.since < v.admitted })
}

// staleAddresses returns the addresses that have a record of another epoch.
func staleAddresses(v validity, records []record) (list []string) {
	for _, r := range records {
		isAwaited := r.epoch == mustReconnect && r.host == v.awaitsAt
		if r.epoch != v.epoch && !isAwaited {
			list = append(list, r.address)
		}
	}
	return list
}

func (a *addresses) admit(v validity, address string) error {
	a.update(v)
	if slices.Contains(staleAddresses(v, a.records(v)), address) {
		return fmt.Errorf("a client at %s may have seen writes that are gone. Stop the old clients, then: marsadm admit-clients %s",
			address, a.r.Res)
	}
	if a.open[address] == nil {
		known := a.link(address).Exists(a.r.Tree)
		if !known && len(a.recordsOf(a.r.Node)) >= maxAddresses {
			return fmt.Errorf("%d addresses have not closed the device; marsadm admit-clients %s forgets them", maxAddresses, a.r.Res)
		}
		a.open[address] = &session{mayReturn: known}
		a.write(address, v.epoch)
		a.logFailure(a.noteBoot())
	}
	a.open[address].connections++
	return nil
}

func (a *addresses) release(address string, mayReturn bool) {
	s := a.open[address]
	if s == nil {
		return
	}
	s.mayReturn = s.mayReturn || mayReturn
	s.connections--
	if s.connections == 0 {
		delete(a.open, address)
		if !s.mayReturn {
			a.forget(address)
		}
	}
}

// update applies a power cut and marsadm admit-clients, and repeats the writes that have failed.
func (a *addresses) update(v validity) {
	a.logFailure(a.checkBoot())
	for address, s := range a.open {
		if l := a.link(address).Read(a.r.Tree); l.State == schema.Missing || l.Stamp < v.admitted {
			s.mayReturn = s.mayReturn && l.State == schema.Missing
			a.write(address, v.epoch)
		}
	}
	if v.admitted == 0 {
		return
	}
	for _, r := range a.recordsOf(a.r.Node) {
		if r.since < v.admitted && a.open[r.address] == nil {
			a.forget(r.address)
		}
	}
}

// adopt copies the records of earlier primaries to the designated one, so that they outlast those members.
func (a *addresses) adopt(records []record) {
	if !schema.Primary.Of(a.r.Res).Is(a.r.Tree, a.r.Node) {
		return
	}
	for _, r := range records {
		own := a.link(r.address)
		if (!own.Exists(a.r.Tree) || (r.epoch == noEpoch && own.Get(a.r.Tree) != noEpoch)) && !resends(a.r.Tree, a.r.Res, r.host) {
			a.write(r.address, r.epoch)
		}
	}
}

func (a *addresses) link(address string) *schema.Link[symlinktree.Stamp] {
	return schema.Client.Of(a.r.Res, a.r.Node, address)
}

// write only logs a failure: a full tree must not keep applications from their device.
func (a *addresses) write(address string, epoch symlinktree.Stamp) {
	if err := a.r.Tree.Touch(a.link(address).To(epoch)); err != nil {
		a.r.Log.Error("cannot record a client", logkey.Peer, address, logkey.Err, err)
	}
}

func (a *addresses) forget(address string) {
	if err := a.r.Tree.Delete(a.link(address).Path); err != nil {
		a.r.Log.Error("cannot delete the record of a client", logkey.Peer, address, logkey.Err, err)
	}
}
