// Package diskless lets a node use a device without being its primary. On a diskless client, it runs the devices of the
// remote attachment. On the primary, it grants the right to write, and carries out live handovers. Package plan
// decides when.
package diskless

import (
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/clients"
	"mars/cluster/daemon/export"
	"mars/cluster/daemon/forward"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/vfs"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// Config connects a Part with the worker of its resource.
type Config struct {
	*replica.Replica
	Clients  *clients.Registry
	Peer     func(node string) *transport.Peer
	Lineage  func() *lineage.Tracker
	Rotate   func(logfile.Name) error
	MemoryFS vfs.FS
	Memory   string        // directory for the memory of a forward.Client
	Timeout  time.Duration // see forward.Config
	Retry    replica.Backoff

	// Route leads the requests of the devices to the primary. Space returns an engine in the form in which clients use it.
	Route *forward.Route
	Space func(*device.Engine) device.Space
}

// Part manages the remote attachments and live handovers of one resource on this node. Only the goroutine of the worker
// uses it, but any goroutine can use Route and WriterLock.
type Part struct {
	Config
	WriterLock *forward.WriterLock
	Devices    *export.DeviceSet // they use Route; the worker sets this before the first round

	own     *attachment // nil: this node has none
	problem error       // why own is missing, or has no device
	logging bool        // this node is actual primary
	tried   bool        // this round has tried to begin own
	live    liveState
	probe   *probe // nil: no live handover runs
	claims  claimState
	stop    stopState

	publishMu sync.Mutex  // held while the link opened-H is changed
	closes    atomic.Bool // the unused devices of own are being closed. Their own connections can count as users meanwhile
}

// New returns the part of a resource.
func New(cfg Config) *Part {
	return &Part{Config: cfg, WriterLock: cfg.Route.WriterLock,
		claims: claimState{retry: replica.Backoff{Min: 100 * time.Millisecond, Max: 2 * time.Second}}, stop: stopState{done: make(chan struct{})},
		live: liveState{retry: replica.Backoff{Min: time.Minute, Max: time.Hour}}}
}

// IsDisklessClient reports whether the devices of this node belong to an attachment, and so do not depend on its role.
func (p *Part) IsDisklessClient() bool { return p.own != nil }

// LooksReadOnly reports whether the attachment of this node needs read-only block devices.
func (p *Part) LooksReadOnly() bool { return p.own != nil && p.own.looksReadOnly }

// IsStale reports whether the devices of this node fail all requests.
func (p *Part) IsStale() bool { return p.own != nil && p.own.State().Stale }

// IsPrimary reports whether this node was actual primary in the last round.
func (p *Part) IsPrimary() bool { return p.logging }

// Busy reports whether the worker has to poll.
func (p *Part) Busy() bool {
	servesAttachment := p.WriterLock.Writer() != 0 && p.logging
	return p.own != nil || p.live.hurry != nil || p.live.polls || servesAttachment
}

// Layout returns the layout of what the devices serve; nil: there is nothing.
func (p *Part) Layout() volume.Layout {
	if p.own != nil {
		return p.own.Layout()
	}
	if eng := p.Engine(); eng != nil {
		return eng.Layout()
	}
	return nil
}

// Prepare notes a new designation, and permits another attempt to begin an attachment.
func (p *Part) Prepare(s *symlinktree.Snapshot) {
	p.tried = false
	if stamp := schema.Primary.Of(p.Res).Read(s).Stamp; stamp != p.live.designation {
		p.live.designation = stamp
		p.live.since = time.Now()
	}
}

// Finish writes the links of the part, after export.DeviceSet.Report has added its messages.
func (p *Part) Finish(s *symlinktree.Snapshot, _ *plan.Facts, msgs message.Set) {
	p.expireGuests(s)
	p.finishCount()
	p.publishOwn(s, msgs)
	p.publishServing()
}

func (p *Part) publishServing() {
	state := schema.ServingState{Handed: p.live.published.Handed}
	if p.logging {
		state = p.live.published
		state.Writer = p.WriterLock.Writer()
		state.Counted = p.claims.counted
	}
	state.Stops = p.stop.wanted.Load()
	if link := schema.Serving.Of(p.Res, p.Node); state != link.Get(p.Tree) && p.Member() {
		p.Put(link.To(state))
	}
}

// Close ends all requests and all work, because marsd ends.
func (p *Part) Close() {
	p.WriterLock.Close()
	p.live.stop()
	p.probe.stop()
	p.stop.end()
	if p.own != nil {
		p.own.Close()
	}
}
