//go:build e2e

package main

import (
	"reflect"
	"testing"
)

// Ratios are taken within each round, so a change in the speed of the machine does not enter them.
func TestCostTable(t *testing.T) {
	row := costRow{goals: map[costFigure]float64{clientRate: 1.5, primaryTime: 0.7}}
	rounds := []costRound{
		{costSample{clientRate: 100, primaryTime: 4}, costSample{clientRate: 50, primaryTime: 5}},
		{costSample{clientRate: 200, primaryTime: 4}, costSample{clientRate: 200, primaryTime: 5}},
		{costSample{clientRate: 600, primaryTime: 3}, costSample{clientRate: 300, primaryTime: 5}},
	}
	want := [][]string{
		{"MB/s", "200.00 (100.00..600.00)", "200.00", "2.00 (1.00..2.00)", "at least 1.5, met"},
		{"primary, CPU s/GB", "4.00 (3.00..4.00)", "5.00", "0.80 (0.60..0.80)", "at most 0.7, **missed**"},
	}
	if got := row.table(options{costBase: costRelease}, rounds).Rows; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if goal := row.table(options{costBase: "HEAD~"}, rounds).Rows[0][4]; goal != "-" {
		t.Errorf("another base has the goal %q", goal)
	}
}

func TestCostTableWithoutBase(t *testing.T) {
	row := costRow{goals: map[costFigure]float64{clientRate: 1.5}}
	rounds := []costRound{{ours: costSample{clientRate: 100}}, {ours: costSample{clientRate: 600}}, {ours: costSample{clientRate: 200}}}
	got := row.table(options{costBase: noCostBase}, rounds)
	want := [][]string{{"MB/s", "200.00 (100.00..600.00)"}}
	if !reflect.DeepEqual(got.Rows, want) || len(got.Head) != len(want[0]) {
		t.Errorf("got %q above %q, want %q", got.Head, got.Rows, want)
	}
}

// The slowest kind of request counts, also if that is FLUSH.
func TestSlowestRequestsOfFio(t *testing.T) {
	r, err := parseFio([]byte(`fio: connected to NBD server
		{"jobs": [{
		"read": {"iops": 1, "clat_ns": {"max": 9000, "percentile": {"99.000000": 2000}}},
		"write": {"iops": 1, "clat_ns": {"max": 3000, "percentile": {"99.000000": 1000}}},
		"sync": {"lat_ns": {"max": 6000, "percentile": {"99.000000": 5000}}}}]}`))
	if err != nil || r.worstP99 != 5 || r.longest != 9 {
		t.Errorf("got %+v, %v; want a p99 of 5 µs, and 9 µs as the longest", r, err)
	}
}
