package diskless

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/forward"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device/kernel"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/wait"
	"mars/symlinktree"
	"mars/transport"
)

// attachment is the state of this node's remote attachment.
type attachment struct {
	*forward.Client
	id      uint64
	layout  volume.Layout // the layout that the devices have
	adopted forward.State // the records of the clients have its epoch
	seen    forward.State // the input on which the plan of this round rests

	readOnly      bool // as requested
	looksReadOnly bool // as requested, its block devices are read-only
	revoked       bool // by a plan
	epochFailed   bool // the last adoptEpoch has failed
}

func (p *Part) memoryPath() string { return filepath.Join(p.Memory, "."+string(p.Res)+".opening") }

// open begins the attachment of this node.
func (p *Part) open(s *symlinktree.Snapshot, a plan.BeginAttachment) error {
	id := a.ID
	if id == 0 {
		id = uint64(p.Tree.Clock().Now())
	}
	// This link tells the next marsd that the devices are not those of a primary.
	link, order := schema.Opened.Of(p.Res, p.Node), schema.OpenOrder.Of(p.Res, p.Node).Get(s)
	again := link.Get(s).ID == id
	if !again {
		if err := p.Tree.Set(link.To(schema.OpenedState{ID: id})); err != nil {
			return err
		}
		if err := p.Sync(); err != nil {
			return err
		}
	}
	_ = p.MemoryFS.Mkdir(p.Memory, 0o700) // NewClient reports a missing directory
	layout := schema.Layout.Of(p.Res).Get(s)
	if p.logging {
		layout = p.Layout()
	}
	c, err := forward.NewClient(forward.Config{Attachment: id, WriterLock: p.WriterLock, Layout: layout, FS: p.MemoryFS, Path: p.memoryPath(),
		ReadOnly: a.ReadOnly, Again: again, Connect: p.connect, Timeout: p.Timeout, Wake: p.Wake})
	if err == nil {
		p.own = &attachment{Client: c, id: id, layout: layout, adopted: c.State(),
			readOnly: order.ReadOnly, looksReadOnly: order.LooksReadOnly}
		p.Route.UseClient(c)
	}
	return err
}

func (p *Part) connect(ctx context.Context, node string, use func(io.ReadWriteCloser) error) error {
	peer := p.Peer(node)
	if peer == nil {
		return fmt.Errorf("%s has no address of %s", p.Node, node)
	}
	err := peer.Device(ctx, string(p.Res), forward.Silence, use)
	if e, ok := errors.AsType[*transport.Error](err); ok { // its text has an offset, which a device lacks
		return fmt.Errorf("connection to %s: %w", node, e.Err)
	}
	return err
}

// closeDevices returns the transition that removes the unused devices of the attachment.
func (p *Part) closeDevices(leftover bool) replica.Transition {
	p.closes.Store(true)
	if leftover {
		return p.Devices.RemoveLeftover
	}
	return func(context.Context) (func(), error) {
		used, err := p.Devices.Close()
		if used {
			err = errors.Join(err, kernel.ErrInUse)
		}
		return nil, err
	}
}

// remakeBlock returns the transition that replaces an unused block device with a read-only or a writable one.
func (p *Part) remakeBlock(readOnly bool) replica.Transition {
	remake := p.Devices.RemakeBlock(readOnly)
	if remake == nil {
		return nil
	}
	p.closes.Store(true)
	return func(ctx context.Context) (func(), error) {
		apply, err := remake(ctx)
		if err != nil {
			return func() { p.Retry.Fail(err.Error(), p.Wake) }, nil
		}
		return apply, nil
	}
}

// serve exports the volumes of the primary.
func (p *Part) serve() {
	p.problem = p.adoptEpoch(p.own.seen)
	p.own.epochFailed = p.problem != nil
	if p.own.epochFailed {
		return
	}
	p.Devices.Update()
	p.problem = p.Devices.Open()
}

// closeVolumes resizes the devices, and returns the transition that closes those of removed volumes; nil if serve has
// not come to the devices.
func (p *Part) closeVolumes() replica.Transition {
	own := p.own
	if own.epochFailed {
		return nil
	}
	layout := own.Layout()
	p.Devices.Resize()
	closeRemoved := p.Devices.CloseRemoved(layout)
	return func(context.Context) (func(), error) {
		if err := closeRemoved(); err != nil {
			return func() { p.Retry.Fail(err.Error(), p.Wake) }, nil
		}
		return func() { own.layout = layout }, nil
	}
}

// adoptEpoch lets the clients of this node reconnect for as long as the attachment continues.
func (p *Part) adoptEpoch(state forward.State) error {
	if state.Stale || !state.HasEpoch || (p.logging && state.Primary != p.Node) {
		return nil
	}
	proven := state.Epoch
	if p.own.adopted.HasEpoch {
		proven = p.own.adopted.Epoch
	}
	p.own.adopted = state
	return p.Clients.AdoptEpoch(symlinktree.Stamp(state.Epoch), symlinktree.Stamp(proven))
}

// endAttachment ends the attachment, unless a request or a read-only block device has come since the decision.
func (p *Part) endAttachment(needsClaim bool) {
	if !p.own.Drained() || (needsClaim && !p.WriterLock.Claimed()) || p.Devices.HasReadOnlyBlock() {
		p.Wake()
		return
	}
	p.forget()
	if p.own == nil {
		p.Devices.SetForwarded(false)
		p.Wake() // the right to write can move now
	}
}

// forget deletes the attachment.
func (p *Part) forget() {
	p.publishMu.Lock()
	defer p.publishMu.Unlock()
	own, order := p.own, schema.OpenOrder.Of(p.Res, p.Node)
	if order.Get(p.Tree).ID == own.id {
		p.problem = p.Tree.Delete(order.Path)
		if p.problem != nil {
			return
		}
	}
	p.problem = p.Tree.Delete(schema.Opened.Of(p.Res, p.Node).Path)
	if p.problem != nil {
		return
	}
	p.own = nil
	if p.logging {
		p.WriterLock.Inherit(own.id)
		p.Route.UseEngine(p.Space(p.Engine()))
	}
	own.Close()
	_ = p.MemoryFS.Remove(p.memoryPath()) // another attachment ignores it
}

// leave returns the transition that closes the devices, or leaves them to the next marsd.
func (p *Part) leave(stays bool) replica.Transition {
	own := p.own
	return func(ctx context.Context) (apply func(), err error) {
		if !stays {
			unanswered := time.AfterFunc(export.LeaveTimeout, func() {
				p.Devices.Cut()
				own.Close()
				p.Fencing.Abandon()
			})
			stays, err = p.Devices.Close()
			unanswered.Stop()
		}
		apply = p.Devices.Closed
		if stays {
			p.Devices.Leave(ctx)
			apply = p.Devices.HasLeft
		}
		flushed := make(chan error, 1)
		own.Sync(func(err error) { flushed <- err })
		wait.AtMost(export.LeaveTimeout, flushed) // the next marsd checks whether the primary has the writes
		return apply, err
	}
}

// maxProblem is the length at which a published problem is cut, in characters.
const maxProblem = 300

func brief(err error) string {
	if err == nil {
		return ""
	}
	return fmt.Sprintf("%.*s", maxProblem, err)
}

func (p *Part) publishOwn(s *symlinktree.Snapshot, msgs message.Set) {
	p.publishMu.Lock()
	defer p.publishMu.Unlock()
	link := schema.Opened.Of(p.Res, p.Node)
	if p.own == nil {
		if id := link.Get(s).ID; id != 0 && p.problem != nil {
			p.Put(link.To(schema.OpenedState{ID: id, Problem: brief(p.problem)}))
		}
		return
	}
	c, state := p.own.State(), p.Devices.Summary()
	problem := cmp.Or(c.Problem, p.problem)
	if text := msgs[export.MsgBlock].Text; problem == nil && text != "" {
		problem = errors.New(text)
	}
	state.ID = p.own.id
	state.Primary = c.Primary
	state.Writes = c.Writes
	state.Stale = c.Stale
	state.Problem = brief(problem)
	state.Superseded = c.Superseded && !p.own.readOnly
	state.Stalled = c.Stalled
	state.Refuses = c.Refuses
	state.Counted = p.claims.counted
	if p.closes.Load() { // commands wait for an unused attachment that ends, and refuse a used one
		state.OpenCount, state.Users = 0, ""
	}
	awaitsRemake := p.own.looksReadOnly && state.OpenCount == 0 && p.Devices.HasWritableBlock()
	if awaitsRemake { // open-device waits for the paths
		state.Socket, state.Device = "", ""
	}
	p.probe.describe(&state)
	p.Put(link.To(state))
}

// PublishUse publishes the count of export.DeviceSet.PublishUse. It can be called from any goroutine.
func (p *Part) PublishUse() {
	p.publishMu.Lock()
	defer p.publishMu.Unlock()
	link := schema.Opened.Of(p.Res, p.Node)
	if state, ok := link.Lookup(p.Tree); ok && p.Devices.Published() != nil && !p.closes.Load() {
		state.OpenCount = p.Devices.OpenCount()
		p.Put(link.To(state))
	}
}
