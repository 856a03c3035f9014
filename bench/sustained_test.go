//go:build e2e

package main

import "testing"

func TestGoalResult(t *testing.T) {
	speed, cost := goal{value: 1}, goal{value: 1, measure: measure{cost: true}}
	for _, c := range []struct {
		goal  goal
		value float64
		want  string
	}{
		{speed, 1, "met"}, {speed, 2, "met"}, {speed, 0.5, "**missed**"},
		{cost, 1, "met"}, {cost, 0.5, "met"}, {cost, 2, "**missed**"}, {cost, 0, "not measured"},
	} {
		if got := c.goal.result(c.value); got != c.want {
			t.Errorf("cost %v, value %v: %q, want %q", c.goal.measure.cost, c.value, got, c.want)
		}
	}
}
