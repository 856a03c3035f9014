package rules

import (
	"testing"

	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
)

// unfitPair has a service with a unit that neither a nor b has. It has a state on a.
func unfitPair(onA schema.ServiceState) memtree.Tree {
	const tag = "marsd-userspace[0.6]"
	tree := memtree.Tree{schema.ServiceUnits.Of("r").Path: "misspelt.service"}
	set := func(path, value string) { tree[path] = value }
	spec := service.Wanted(tree, "r").Digest()
	for host, state := range map[string]schema.ServiceState{"a": onA, "b": schema.ServiceStopped} {
		set(schema.Buildtag.Of(host).To(tag))
		set(schema.Capability.Of(host).To(schema.Capable{Level: 6, Tag: tag}))
		set(schema.Service.Of("r", host).To(schema.ServiceReport{Wish: spec, State: state, Unfit: "no such unit"}))
	}
	return tree
}

func TestHandoverSparesRunningService(t *testing.T) {
	for _, c := range []struct {
		onA     schema.ServiceState
		to      string
		refused bool
	}{
		{schema.ServiceRunning, "b", true},
		{schema.ServiceRunning, "a", false},
		{schema.ServiceFailed, "b", false},
	} {
		if err := CheckServiceCanFollow(unfitPair(c.onA), "r", "a", c.to); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
