package status

import (
	"cmp"
	"fmt"

	"mars/cluster/model/remote"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
)

// OpeningReport is a device that open-device or a live handover keeps open on a node. admin.OpeningStatus describes the
// fields.
type OpeningReport struct {
	Host      string `json:"host"`
	Writes    bool   `json:"writes"`
	Forwarded bool   `json:"forwarded"`
	Migrate   bool   `json:"migrate"`
	Stale     bool   `json:"stale"`
	Waits     bool   `json:"waits"`
	Silent    bool   `json:"silent"`
	OpenCount int64  `json:"open_count"`
	Device    string `json:"device"`
	Problem   string `json:"problem"`
	ReadOnly  bool   `json:"read_only"`
	Owner     string `json:"owner"`
	Stalled   bool   `json:"stalled"`
	Refuses   bool   `json:"refuses"`
}

// attachments returns the devices that were closed by force and still have users, and then the remote attachments, the
// oldest first.
func attachments(c *Context) (list []OpeningReport) {
	for at := range schema.Opened.Row.In(c.Tree.List(c.Resource().Dir())) {
		state, revoked := schema.Opened.Of(c.Resource(), at.Host).Get(c.Tree), !schema.OpenOrder.Of(c.Resource(), at.Host).Exists(c.Tree)
		if revoked && state.Stale && !c.Silent(at.Host) && trust.StandingOf(c.Tree, at.Host) == trust.Member {
			list = append(list, attachmentReport(c, remote.Attachment{Host: at.Host, State: state}))
		}
	}
	for _, o := range remote.Attachments(c.Tree, c.Resource()) {
		list = append(list, attachmentReport(c, o))
	}
	return list
}

func attachmentReport(c *Context, o remote.Attachment) OpeningReport {
	s, serving := o.State, remote.Serving(c.Tree, c.Resource())
	r := OpeningReport{Host: o.Host, Writes: s.Writes, Forwarded: cmp.Or(s.Primary, c.Designated()) != o.Host, Migrate: o.Migrate,
		Stale: s.Stale, Waits: s.Primary == "" && !s.Stale, Silent: c.Silent(o.Host), OpenCount: s.OpenCount,
		Device: cmp.Or(s.Device, s.Socket), Problem: s.Problem, ReadOnly: o.ReadOnly, Owner: o.Owner,
		Stalled: s.Stalled && !s.Stale, Refuses: s.Refuses}
	switch {
	case r.Stale:
	case r.Waits || r.Silent: // only the primary knows
		r.Writes = serving.Writer == o.ID
	case r.Writes && r.Forwarded && r.Problem == "" && serving.Problem != "":
		r.Problem = "the primary role stays on " + c.Designated() + ": " + serving.Problem
	}
	return r
}

// String returns the report in words.
func (r OpeningReport) String() string {
	text := "open on " + r.Host
	switch {
	case r.Silent:
		return text + ", which is unreachable"
	case r.Stale:
		return text + ", stale"
	case r.Waits:
		return text + ", waits for a primary"
	case r.Writes:
		text += ", writes"
	case r.Owner != "":
		text += fmt.Sprintf(" for the migration of %q, only reads", r.Owner)
	default:
		text += ", only reads"
	}
	if r.OpenCount == 0 {
		text += ", not in use"
	}
	if r.Forwarded {
		text += ", requests cross the network"
	}
	if r.Problem != "" {
		text += "; " + r.Problem
	}
	return text
}
