package space

import (
	"math/rand/v2"
	"slices"
	"testing"

	"mars/internal/testkit/mutants"
)

// huge is the need of a resync that does not fit as a whole.
const huge = 1000

func TestCheckGrowth(t *testing.T) {
	for name, c := range map[string]struct {
		use  ResyncUse // the first resync grows
		most int64
	}{
		"alone":                        {ResyncUse{Free: 100, Resyncs: []int64{0}}, 50},
		"logs and snapshots count":     {ResyncUse{Free: 60, Logs: 10, Yielding: 20, Resyncs: []int64{10}}, 40},
		"other files do not":           {ResyncUse{Free: 20, Resyncs: []int64{0}}, 10},
		"beside a paused one":          {ResyncUse{Free: 50, Resyncs: []int64{0, 50}}, 25},
		"the smaller ones share":       {ResyncUse{Free: 30, Resyncs: []int64{5, 50, 15}}, 5},
		"the largest waits for nobody": {ResyncUse{Free: 45, Resyncs: []int64{30, 25}}, 20},
		"a file system without logs":   {ResyncUse{Free: 40, Resyncs: []int64{0, 60}, Separate: true}, 25},
	} {
		held := c.use.Resyncs[0]
		if err := c.use.CheckGrowth(held, c.most, huge); err != nil {
			t.Errorf("%s: %d bytes are refused: %v", name, c.most, err)
		}
		if c.use.CheckGrowth(held, c.most+1, huge) == nil {
			t.Errorf("%s: more than %d bytes are granted", name, c.most)
		}
	}
}

// Two paused resyncs have used the budget up. A third one proceeds only while it fits as a whole into half of the rest.
func TestResyncThatFitsPassesPausedOnes(t *testing.T) {
	if room := (ResyncUse{Free: 100, Resyncs: []int64{200, 100}}).Room(); room.Left != 0 || room.Whole != 50 {
		t.Errorf("the room is %+v, want only 50 bytes for a whole resync", room)
	}
	for name, c := range map[string]struct {
		held, needs int64
		grows       bool
	}{
		"its first byte":                 {0, 50, true},
		"its last byte":                  {49, 50, true},
		"replay has overwritten more":    {50, 50, false},
		"it would pause before it ended": {0, 51, false},
	} {
		use := ResyncUse{Free: 100 - c.held, Resyncs: []int64{200, 100, c.held}}
		if err := use.CheckGrowth(c.held, 1, c.needs); (err == nil) != c.grows {
			t.Errorf("%s: %v, want growth: %v", name, err, c.grows)
		}
	}
}

// Twenty resyncs that each fit alone grow in a random order. All finish, and the logs keep their quarter.
func TestResyncsNeverBlockEachOther(t *testing.T) {
	const capacity = 400
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		use := ResyncUse{Free: capacity, Resyncs: make([]int64, 20)}
		var needs []int64
		for range use.Resyncs {
			needs = append(needs, 1+rng.Int64N(capacity/2))
		}
		for len(needs) > 0 {
			order := rng.Perm(len(needs))
			at := slices.IndexFunc(order, func(i int) bool { return use.CheckGrowth(use.Resyncs[i], 1, huge) == nil })
			if at < 0 {
				t.Fatalf("seed %d: all resyncs pause at %v", seed, use.Resyncs)
			}
			i := order[at]
			use.Resyncs[i]++
			use.Free--
			if use.Free < capacity/4 {
				t.Fatalf("seed %d: %v leave %d bytes to the logs", seed, use.Resyncs, use.Free)
			}
			if use.Resyncs[i] == needs[i] {
				use.Free += needs[i]
				use.Resyncs = slices.Delete(use.Resyncs, i, i+1)
				needs = slices.Delete(needs, i, i+1)
			}
		}
	}
}

// budgetMutants are the negative control of TestResyncsNeverBlockEachOther.
var budgetMutants = mutants.Group{
	Run: "TestResyncsNeverBlockEachOther",
	Mutants: []mutants.Mutant{
		{Name: "no room for logs",
			In: "space.ResyncUse.limits", Old: "return capacity / 2, capacity / 4", New: "return capacity / 2, capacity / 2"},
		{Name: "the largest one waits",
			In: "space.ResyncUse.CheckGrowth", Old: "held < largest && all-largest+bytes", New: "all-largest+bytes"},
	},
}

func TestOnlyResourceHasNoLimit(t *testing.T) {
	use := ResyncUse{Free: 10, Resyncs: []int64{90}, Alone: true}
	if err := use.CheckGrowth(90, 10, huge); err != nil {
		t.Errorf("the resync of the only resource pauses: %v", err)
	}
}

func TestBudgetRoom(t *testing.T) {
	use := ResyncUse{Free: 60, Resyncs: []int64{30, 10}}
	if got, want := use.Room(), (ResyncRoom{Limit: 50, Left: 35, Beside: 15, Whole: 20}); got != want {
		t.Errorf("the room is %+v, want %+v", got, want)
	}
}

// Logs that take less space than their sizes do not raise the budget.
func TestSizeLimitsCapacity(t *testing.T) {
	if got := (ResyncUse{Size: 100, Free: 90, Logs: 70}).Room().Limit; got != 50 {
		t.Errorf("one resync may take %d of 100 bytes, want 50", got)
	}
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, budgetMutants)
}
