// Package remote reads from the tree on which nodes the device of a resource is open. docs/internals/design/remote-access.md describes the feature.
package remote

import (
	"cmp"
	"slices"
	"time"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// DefaultMaxPause is how long a live handover may pause the writes, unless its request says otherwise.
const DefaultMaxPause = 2 * time.Second

// Attachment is a remote attachment: the request to have the device on a node, with the state that this node has
// published for it.
type Attachment struct {
	Host string
	schema.Attachment
	State schema.OpenedState // zero: its marsd has not seen the request
}

// NeedsLineTo reports whether the attachment would send requests over the network if host were primary.
func (o Attachment) NeedsLineTo(host string) bool {
	ends := (o.Auto || o.Closing) && o.State.OpenCount == 0
	return o.Host != host && !o.State.Stale && !ends
}

// Attachments returns the remote attachments of a resource, the oldest first. Only those of full members of the cluster
// count.
func Attachments(t symlinktree.Reader, r symlinktree.Resource) (list []Attachment) {
	for at := range schema.OpenOrder.Row.In(t.List(r.Dir())) {
		if o, ok := AttachmentOn(t, r, at.Host); ok {
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b Attachment) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// AttachmentOn returns the remote attachment on a node.
func AttachmentOn(t symlinktree.Reader, r symlinktree.Resource, host string) (o Attachment, ok bool) {
	order := schema.OpenOrder.Of(r, host).Get(t)
	if order.ID == 0 || trust.StandingOf(t, host) != trust.Member {
		return o, false
	}
	o = Attachment{Host: host, Attachment: order}
	if state := schema.Opened.Of(r, host).Get(t); state.ID == o.ID {
		o.State = state
	}
	return o, true
}

// Writer returns the attachment that may write, as the designated primary has published it.
func Writer(t symlinktree.Reader, r symlinktree.Resource) (o Attachment, ok bool) {
	id := Serving(t, r).Writer
	for _, o := range Attachments(t, r) {
		if o.ID == id {
			return o, true
		}
	}
	return o, false
}

// Serving returns what the designated primary has published about remote attachments.
func Serving(t schema.Reader, r symlinktree.Resource) (state schema.ServingState) {
	if primary, ok := schema.Primary.Of(r).Lookup(t); ok {
		state = schema.Serving.Of(r, primary).Get(t)
	}
	return state
}

// HandedOver reports whether a live handover of host has made the present designation.
func HandedOver(t schema.Reader, r symlinktree.Resource, host string) bool {
	designated := schema.Primary.Of(r).Read(t).Stamp
	return designated != 0 && schema.Serving.Of(r, host).Read(t).V.Handed == designated
}

// HandedBy returns the member whose live handover has designated host; "" if there is none.
func HandedBy(t *symlinktree.Snapshot, r symlinktree.Resource, host string) string {
	if old, ok := schema.PrevPrimary.Of(r).Lookup(t); ok && schema.Primary.Of(r).Is(t, host) && HandedOver(t, r, old) {
		return old
	}
	return ""
}

// IsDisklessClient reports whether a node has a remote attachment, or still has the device of a revoked one.
func IsDisklessClient(t schema.Reader, r symlinktree.Resource, host string) bool {
	return schema.OpenOrder.Of(r, host).Exists(t) || schema.Opened.Of(r, host).Exists(t)
}

// MayHaveDevice reports whether a node is a member or a diskless client.
func MayHaveDevice(t schema.Reader, r symlinktree.Resource, host string) bool {
	return schema.Disk.Of(r, host).Exists(t) || IsDisklessClient(t, r, host)
}

// IsDeviceLink reports whether a diskless client keeps a link of its status directory when it is no member.
func IsDeviceLink(path string) bool {
	switch schema.Find(path).Row {
	case schema.Epoch.Row, schema.Client.Row, schema.AbsentClients.Row, schema.RefusedClients.Row, schema.ClientsToRestart.Row,
		schema.DevicePause.Row:
		return true
	}
	return false
}

// HasUser reports whether the device of a primary is in use, on that node or through a remote attachment.
func HasUser(t symlinktree.Reader, r symlinktree.Resource, primary string) bool {
	inUse := func(o Attachment) bool { return o.State.OpenCount > 0 && !o.State.Stale }
	return schema.OpenCount.Of(r, primary).Get(t) > 0 || slices.ContainsFunc(Attachments(t, r), inUse)
}
