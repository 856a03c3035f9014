package poolstore

import (
	"context"
	"errors"
	"testing"
	"time"

	"mars/cluster/model/pool"
)

// switchedGroup is a volume group with one disk.
type switchedGroup struct {
	backend
	id      string
	name    pool.Name
	active  bool
	refusal error
}

func (g *switchedGroup) path(n pool.Name) string { return n.String() }

func (g *switchedGroup) scan(context.Context, string) (content, error) {
	return content{id: g.id, disks: map[pool.Name]disk{g.name: {size: unit, inactive: !g.active}}}, nil
}

func (g *switchedGroup) activate(context.Context, []pool.Name) error {
	g.active = g.refusal == nil
	return g.refusal
}

func TestActivation(t *testing.T) {
	g := &switchedGroup{id: "own", name: newName(), refusal: errors.New("not in volume_list")}
	s := &Store{spec: groupSpec, memory: &testMemory{}, backend: &timed{backend: g, limit: time.Hour}}
	wantActive := func(when string, want bool) {
		t.Helper()
		s.Scan(t.Context())
		if g.active != want {
			t.Errorf("%s, the disk is active: %v", when, g.active)
		}
	}
	s.Scan(t.Context())
	if err := s.Grow(t.Context(), g.name, unit); !errors.Is(err, g.refusal) {
		t.Errorf("a disk that cannot be activated has the error %v", err)
	}
	g.refusal = nil
	wantActive("after a failure", true)
	must(t, s.Grow(t.Context(), g.name, unit))
	g.active = false
	wantActive("after an administrator has deactivated it", false)
	g.id = "other"
	wantActive("in another group", false)
	g.id = "own"
	wantActive("after the return of the group", true)
}
