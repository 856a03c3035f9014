// Package clients keeps a running NBD client from seeing the device go back in time (P23), which would corrupt its
// data.
//
// NBD does not tell a returning client from a new one. So marsd records each client that has not closed the device,
// with the epoch of the content. The epoch changes when writes are gone, and a client of another epoch is refused.
//
// # Guarantees
//
//   - A process whose connection marsd has ended counts as a user until it returns or ends.
//   - A restart and a handover keep the epoch. A client that has closed each of its connections is forgotten.
//   - A client is also refused if only its unflushed writes can be gone, unless an attachment resends them.
//   - Addresses that have flushed all their writes and are idle continue after a power cut, and after a failover that
//     synchronous mode has made lossless, unless a member has been down since its last contact with the old primary.
//     Only in synchronous mode does their next write wait for members.
//   - Without voters, they must reach the successor before a lease expires. A cut-off primary keeps synchronous mode
//     until then.
//   - The epoch is durable before the content changes.
//
// # Non-guarantees
//
//   - The record of an address is replicated asynchronously. A failover does not know a client that has connected after
//     the last contact with the old primary, until that node rejoins.
//   - A cut-off primary does not keep its lease if it goes back to an earlier release before the lease has expired.
//   - The addresses of a resource are idle only together, and only while its log does not grow.
//   - Clients behind one address are one client. A process in a PID namespace that marsd cannot see is not recorded.
package clients

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"mars/cluster/daemon/replica"
	"mars/device"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Registry records the clients of one resource on this node, and refuses those that may have seen writes that are gone.
// Its methods can be called from any goroutine.
type Registry struct {
	r      *replica.Replica
	log    logState
	writes writes

	run     symlinktree.Stamp // when it has begun
	runPath string            // of the runFile; "": there is none

	mu        sync.Mutex
	processes processes
	addresses addresses
	idle      idleTimer
	leases    leases
	alarm     alarm
	excluded  map[string]error // by volume; see Exclude
}

// New returns the registry of a resource. It keeps the processes and the run in files in dir; "": in no file.
func New(r *replica.Replica, dir string) *Registry {
	g := &Registry{
		r:         r,
		log:       engineLog{r},
		excluded:  map[string]error{},
		processes: loadProcesses(r, dir),
		addresses: addresses{r: r, open: map[string]*session{}},
		leases:    leases{requests: map[string]leaseRequest{}, granted: map[string]lease{}},
		alarm:     alarm{wake: r.Wake},
	}
	g.noteRequests()
	g.leases.dropRequests()
	g.inheritPromise()
	g.beginRun(dir)
	g.publishRun()
	return g
}

// validity decides about the records of clients.
type validity struct {
	epoch    symlinktree.Stamp // of the content on this node
	admitted symlinktree.Stamp // older records do not count
	awaitsAt string            // this node, while it admits the clients that must reconnect; else ""
}

func (g *Registry) validity() validity {
	v := validity{
		epoch:    schema.Epoch.Of(g.r.Res, g.r.Node).Get(g.r.Tree),
		admitted: schema.AdmitClients.Of(g.r.Res).Read(g.r.Tree).Stamp,
	}
	if g.reconnectLeft() > 0 {
		v.awaitsAt = g.r.Node
	}
	return v
}

// Report updates the records, and publishes the absent and the refused clients. serves: this node has a device.
func (g *Registry) Report(serves bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.validity()
	g.processes.update(v)
	g.addresses.update(v)
	g.watchReconnects()
	g.returnLease()
	g.publishRun()
	g.requestLease(v)
	g.noteRequests()
	g.expirePromise()
	g.recallLeases()
	var absent, refused, insisting []string
	if serves {
		records := g.addresses.records(v)
		g.addresses.adopt(records)
		if len(records) > 0 {
			g.noteIdle()
		}
		absent, refused = g.processes.names(v)
		insisting = g.processes.insisting(v)
		refused = append(refused, staleAddresses(v, records)...)
	}
	publish(replica.OwnedBy(g.r, schema.AbsentClients.Of(g.r.Res, g.r.Node)), absent)
	publish(replica.OwnedBy(g.r, schema.RefusedClients.Of(g.r.Res, g.r.Node)), refused)
	publish(replica.OwnedBy(g.r, schema.ClientsToRestart.Of(g.r.Res, g.r.Node)), insisting)
}

// maxNamed is the number of clients that a link names.
const maxNamed = 8

func publish(link replica.OwnedLink[string], names []string) {
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > maxNamed {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", len(names)-maxNamed))
	}
	if len(names) == 0 {
		link.Clear()
	} else {
		link.Put(strings.Join(names, ", "))
	}
}

// NeedsPolling reports whether the end of a process would change the result of Report.
func (g *Registry) NeedsPolling() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.processes.anyDisconnected()
}

// AwaitsAny reports whether an absent process counts as a user of any volume.
func (g *Registry) AwaitsAny() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.processes.anyDisconnected() {
		return false
	}
	absent, _ := g.processes.names(g.validity())
	return len(absent) > 0
}

// Exclude refuses each new connection to a volume until admit is called. A reserved device still admits former clients.
func (g *Registry) Exclude(volume, reason string) (admit func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.excluded[volume] = errors.New(reason)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.excluded, volume)
	}
}

// Volume returns the registry as the export of one volume uses it.
func (g *Registry) Volume(name string) device.ClientRegistry {
	return observer{volumeRegistry{g, name}}
}

// Snapshot returns the registry as the export of a snapshot uses it. It only counts the processes that are absent, so
// that no other snapshot gets that name under them.
func (g *Registry) Snapshot(deviceName string) device.ClientRegistry {
	return snapshotRegistry{volumeRegistry{g, deviceName}}
}

type snapshotRegistry struct{ volumeRegistry }

func (g snapshotRegistry) Admit(pid int, _ string) error { return g.volumeRegistry.Admit(pid, "") }

func (g snapshotRegistry) Release(pid int, _ string, mayReturn bool) {
	g.volumeRegistry.Release(pid, "", mayReturn)
}

type volumeRegistry struct {
	*Registry
	volume string
}

func (g volumeRegistry) Admit(pid int, address string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.excluded[g.volume] != nil:
		return g.excluded[g.volume]
	case pid != 0:
		return g.processes.admit(g.validity(), pid, g.volume)
	case address != "":
		g.idle.restart()
		return g.addresses.admit(g.validity(), address)
	}
	return nil
}

func (g volumeRegistry) Release(pid int, address string, mayReturn bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if pid != 0 {
		g.processes.release(pid, g.volume, mayReturn)
	} else {
		g.addresses.release(address, mayReturn)
	}
	if mayReturn {
		g.r.Wake()
	}
}

func (g volumeRegistry) Absent() (n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.processes.anyDisconnected() {
		return 0 // each heartbeat asks, so the usual answer reads no link
	}
	v := g.validity()
	g.processes.update(v)
	for _, p := range g.processes.list {
		if p.Volume == g.volume && p.awaited(v) && !p.stale(v) {
			n++
		}
	}
	return n
}
