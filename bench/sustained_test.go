package main

import "testing"

func TestGoalResult(t *testing.T) {
	speed, cost := goal{value: 1}, goal{value: 1, measure: measure{cost: true}}
	for _, c := range []struct {
		goal       goal
		mars, bare float64
		want       string
	}{
		{speed, 1, 0.5, "met"}, {speed, 2, 3, "met"}, {speed, 0.5, 2, "**missed**"}, {speed, 0.5, 0.9, "missed, beyond the bare limit"},
		{cost, 1, 2, "met"}, {cost, 0.5, 0.4, "met"}, {cost, 2, 0.5, "**missed**"}, {cost, 2, 1.5, "missed, beyond the bare limit"},
		{speed, 0.5, 0.4, "missed, and bare is worse"}, {cost, 2, 3, "missed, and bare is worse"}, {cost, 0, 0, "not measured"},
	} {
		if got := c.goal.result(c.mars, c.bare); got != c.want {
			t.Errorf("cost %v, marsd %v, bare %v: %q, want %q", c.goal.measure.cost, c.mars, c.bare, got, c.want)
		}
	}
}
