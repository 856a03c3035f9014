package controller

import (
	"maps"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
)

func TestDecideReplica(t *testing.T) {
	placed := schema.PlacedReplica{Host: "a", Pool: "p", ID: "abcdefgh"}
	with := func(old memtree.Tree, path, value string) memtree.Tree {
		links := maps.Clone(old)
		links[path] = value
		return links
	}
	path, value := schema.Placed.Of("r").To(schema.Placement{Size: 4096, FirstLog: 1, Creator: placed.ID, Replicas: []schema.PlacedReplica{placed}})
	requested := memtree.Tree{path: value}
	joining := requested.With("data-a", "/pool/mars.r.abcdefgh")
	member := joining.With("todo-a/attach", "1")
	path, value = schema.Release.Of("r", placed.ID).To(schema.ReleasedDisks{Host: "a", Pool: "p"})

	for name, c := range map[string]struct {
		links   memtree.Tree
		hasPool bool
		want    replicaStep
	}{
		"a new request":              {requested, true, becomeMember},
		"for an unknown pool":        {requested, false, reportNoPool},
		"an interrupted join":        {joining, true, becomeMember},
		"a member":                   {member, true, adjustDisks},
		"a member without its pool":  {member, false, leaveAlone},
		"an unconfirmed disk":        {member.With("actual-a/unconfirmed", "1"), true, leaveAlone},
		"a member with its own disk": {member.With("data-a", "/dev/other"), true, leaveAlone},
		"a released request":         {with(requested, path, value), true, leaveAlone},
		"a released member":          {with(member, path, value), true, leaveAlone},
	} {
		if got := decideReplica(c.links, "r", placed, c.hasPool); got != c.want {
			t.Errorf("%s: step %d, want %d", name, got, c.want)
		}
	}
}
