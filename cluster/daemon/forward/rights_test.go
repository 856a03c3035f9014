package forward

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
)

// The attachment 5 is connected. The attachment other, if any, is requested but unreachable.
func TestRights(t *testing.T) {
	for _, c := range []struct {
		name, facts   string
		writer, other uint64
		writes        bool
		next          uint64
	}{
		{"the first opening", "unused", 0, 0, false, 5},
		{"... while the primary's device is in use", "writing", 0, 0, false, 0},
		{"... on the primary", "local", 0, 0, true, 5},
		{"... of a live handover", "local auto", 0, 0, true, 5},
		{"... which the role has left", "auto unused writing", 0, 0, false, 0},
		{"... that closes", "closing unused", 0, 0, false, 0},
		{"... and has a write left", "closing unused writing", 0, 0, false, 5},
		{"the writer", "held unused", 5, 7, true, 5},
		{"beside a silent writer", "unused writing", 3, 3, false, 3},
		{"after a closed writer", "", 3, 0, false, 5},
		{"... not for the users of the primary", "local auto writing outdated", 3, 0, false, 3},
		{"... unless they have inherited the right", "local auto inherited", 3, 0, true, 5},
		{"a successor reads", "migrate unused", 3, 3, false, 3},
		{"... writes", "migrate writing", 3, 3, false, 5},
		{"... outlives its predecessor", "migrate", 3, 0, false, 5},
		{"... of the primary's device reads", "migrate local unused", 0, 0, false, 0},
		{"... of the primary's device writes", "migrate writing", 0, 0, false, 5},
		{"... is older than the writer", "migrate writing", 7, 7, false, 7},
		{"... outlives the users of the primary", "migrate from-primary unused", 0, 0, false, 5},
		{"... not before their end", "migrate from-primary", 0, 0, false, 0},
		{"a guest writes beside its source", "migrate owner writing unused", 3, 3, false, 3},
		{"... on the primary", "migrate owner writing", 0, 0, false, 0},
		{"... whose source has closed", "migrate owner", 3, 0, false, 5},
		{"... whose source on the primary has ended", "migrate owner unused", 0, 0, false, 5},
		{"a reader", "reader unused writing", 0, 0, false, 0},
		{"... on the primary", "reader local writing", 0, 0, false, 0},
		{"... keeps the right from no device", "reader", 3, 0, false, 0},
		{"a predecessor", "held writing", 7, 7, false, 7},
		{"... on the primary", "held writing local unused", 0, 0, false, 0},
		{"a writer whose grant was lost", "held regrant unused", 0, 0, false, 5},
		{"... on the primary", "held regrant local", 0, 0, false, 5},
		{"... as a successor", "held regrant migrate writing", 3, 3, false, 5},
		{"... while the primary's device is in use", "held regrant writing", 0, 0, false, 0},
		{"the right returns to the primary", "held writing unused", 7, 0, false, 0},
		{"... not while its device has outdated users", "held outdated", 7, 0, false, 7},
		{"... but to users that have missed no write", "held", 7, 0, false, 0},
		{"... unless that has inherited it", "held inherited outdated", 7, 0, false, 0},
		{"... not past a silent successor", "held unused", 7, 9, false, 7},
	} {
		is := func(fact string) bool { return strings.Contains(c.facts, fact) }
		order := schema.Attachment{ID: 5, Migrate: is("migrate"), Auto: is("auto"), Closing: is("closing"), FromPrimary: is("from-primary"),
			ReadOnly: is("reader")}
		if is("owner") {
			order.Owner = "guest"
		}
		r := rights{writer: c.writer, inherited: is("inherited"), unused: is("unused"), outdated: is("outdated"),
			orders: map[string]schema.Attachment{"b": order}}
		if c.other != 0 {
			r.orders["c"] = schema.Attachment{ID: c.other}
		}
		own := claim{node: "b", attachment: 5, local: is("local"), held: is("held"), regrant: is("regrant"), writing: is("writing")}
		if writes, next := r.mayWrite(own), r.next([]claim{own}); writes != c.writes || next != c.next {
			t.Errorf("%+v: writes %v, next %d", c, writes, next)
		}
	}
}

func TestOlderAttachmentWins(t *testing.T) {
	r := rights{unused: true, orders: map[string]schema.Attachment{"b": {ID: 7}, "c": {ID: 5}}}
	if next := r.next([]claim{{node: "b", attachment: 7}, {node: "c", attachment: 5}}); next != 5 {
		t.Errorf("next writer %d", next)
	}
}
