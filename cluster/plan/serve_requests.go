package plan

import (
	"fmt"

	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The code in serve*.go decides which clients a node admits, and what their requests wait for.

// The actions on clients and their requests.
type (
	// WaitForDisk says whether requests wait for a failed disk, or fail.
	WaitForDisk struct {
		Routine
		On bool
	}
	// LiftFence ends the fence, unless it was raised for a newer designation than Order.
	LiftFence struct{ Order symlinktree.Stamp }
	// ReserveDevice refuses new clients with a reason; "" admits them.
	ReserveDevice struct {
		Routine
		Reason string
	}
)

func (a WaitForDisk) String() string { return fmt.Sprintf("wait for disk %t", a.On) }
func (LiftFence) String() string     { return "lift fence" }

func (a ReserveDevice) String() string {
	if a.Reason == "" {
		return "admit clients"
	}
	return "refuse clients: " + a.Reason
}

// steerRequests completes a plan with the rules for clients that apply after its other actions.
func steerRequests(d *Decision) {
	if d.Facts.Requests == nil {
		return
	}
	d.EmitFirst(WaitForDisk{On: waitsForDisk(d)}) // a transition can wait for the requests
	steerFence(d)
	d.Emit(ReserveDevice{Reason: refusal(d)})
}

// waitsForDisk lets requests wait for a failed disk, unless they would keep this node from being demoted, or marsd from
// stopping. The requests of a device with a known user get no error at a stop: it is left to the next marsd.
func waitsForDisk(d *Decision) bool {
	designated := d.Self.Primary == d.Facts.Node
	deviceEnds := d.Facts.Closing && d.Facts.Busy == Demote{}.String()
	handsOver := d.Facts.Remote != nil && d.Facts.Remote.Live.Running != nil
	return designated && !handsOver && !deviceEnds
}

// steerFence lifts the fence when this node is designated again, or has become an ordinary secondary.
func steerFence(d *Decision) {
	if !d.Facts.Fenced() {
		return
	}
	fence := d.Facts.Requests.Fence
	order := schema.Primary.Of(d.Res).Read(d.Tree)
	hasOwnDevice := d.Facts.Requests.HasDevice && !staysDisklessClient(d)
	demoted := d.Facts.Mode != ModeLogging && d.Facts.Busy == "" && !hasOwnDevice
	if order.Stamp >= fence.Order && (order.V == d.Facts.Node || demoted) {
		d.Emit(LiftFence{Order: order.Stamp})
		return
	}
	m := fence.Message(d.Res, d.Facts.Node)
	d.Explain(message.KeyFenced, m.Reason, "%s", m.Text)
}

// refusal returns why new clients are refused; "" if they are not. While another node is designated, what they write can
// be discarded.
func refusal(d *Decision) string {
	primary, ok := schema.Primary.Of(d.Res).Lookup(d.Tree)
	otherDesignated := ok && primary != d.Facts.Node && !HasLeft(d.Tree, d.Res, primary)
	switch {
	case otherDesignated && !staysDisklessClient(d):
		return "the primary is " + primary
	case d.Facts.Rewind.Wanted && !plans[RefuseRewind](d):
		return RewindReason
	}
	return ""
}

// staysDisklessClient reports whether the devices of this node belong to a remote attachment after the plan.
func staysDisklessClient(d *Decision) bool {
	isDisklessClient := d.Facts.Remote != nil && d.Facts.Remote.Own != nil
	return isDisklessClient && !plans[EndAttachment](d)
}
