package setting

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
)

// emptyCells returns the names of the fields of a value that are zero, at any depth.
func emptyCells(name string, v reflect.Value) (names []string) {
	switch {
	case name == ".Syntax.Min": // a command can need no word
	case name == ".Evidence": // package status demands it for each key of the file
	case v.IsZero(), v.Kind() == reflect.Slice && v.Len() == 0:
		return []string{name}
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			names = append(names, emptyCells(name+"."+v.Type().Field(i).Name, v.Field(i))...)
		}
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			names = append(names, emptyCells(name, v.Index(i))...)
		}
	}
	return names
}

func TestRowsAreWhole(t *testing.T) {
	keys := map[string]bool{}
	for _, r := range Rows() {
		if empty := emptyCells("", reflect.ValueOf(*r)); empty != nil || keys[r.Key] {
			t.Errorf("%s has the empty cells %v, or the key of another row", r.Command, empty)
		}
		keys[r.Key] = true
		for _, n := range []int{r.Syntax.Min, max(r.Syntax.Min, r.Syntax.Max)} {
			if _, err := r.Parse(make([]string, n)); err != nil && !errors.As(err, new(*refusal.UsageError)) {
				t.Errorf("%s: %v is no usage error", r.Key, err)
			}
		}
	}
	mutant := *ReplayDelay.Row
	mutant.Fates.Clone = 0
	if empty := emptyCells("", reflect.ValueOf(mutant)); !slices.Equal(empty, []string{".Fates.Clone"}) {
		t.Errorf("a row without a fate has the empty cells %v", empty)
	}
}

// A row has no fate that its operation cannot carry out.
func TestFatesArePossible(t *testing.T) {
	steps := []string{"move retention", "move protection", "move archive", "replacement retention", "restore block-size"}
	for _, r := range Rows() {
		f := r.Fates
		for op, fate := range map[string]Fate{"move": f.Move, "replacement": f.Replacement, "clone": f.Clone, "restore": f.Restore} {
			concerned := r.Scope == OfReplica || r.Scope == OfPath || (r.Scope.NamesResource() && (op == "clone" || op == "restore"))
			switch {
			case concerned == (fate == Stays):
				t.Errorf("%s, %s: %q does not fit the scope", r.Key, op, fate)
			case (fate == Passed) != slices.Contains(steps, op+" "+r.Key):
				t.Errorf("%s, %s: exactly the settings with a step of their own are Passed", r.Key, op)
			case fate.Copies() && (op == "restore" || schema.Find(r.Path(someNames)).Traits.Has(schema.Local|schema.Authored)):
				t.Errorf("%s, %s: the link cannot be copied", r.Key, op)
			}
		}
	}
}

var someNames = schema.Names{Res: "r", Host: "a", Peer: "b", Key: "log"}

func TestEachLinkHasItsRow(t *testing.T) {
	sideEffects := []*schema.Row{schema.Replay.Row, schema.Faked.Row, schema.LinkOrder.Row, schema.LastCopy.Row, schema.Placed.Row}
	for _, kind := range schema.Rows() {
		row, _ := find(kind)
		if row == nil && strings.Contains(" "+kind.Writer.Commands, " set-") && !kind.IsDir() && !slices.Contains(sideEffects, kind) {
			t.Errorf("a set-* command writes %s, but no row has it", kind.Pattern)
		}
		if path := kind.Path(someNames); row != nil && schema.Find(path).Row != kind {
			t.Errorf("%s is no path of %s", path, kind.Pattern)
		}
	}
}
