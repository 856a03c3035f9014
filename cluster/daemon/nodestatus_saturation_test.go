package daemon

import (
	"maps"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/transport"
)

func TestSaturationMeter(t *testing.T) {
	busy := transport.PathUsage{Saturated: 9 * time.Second, Delivered: 20e6, Packets: 14000, Lost: 70}
	burst := transport.PathUsage{Saturated: 11 * time.Second, Delivered: 25e6, Packets: 17000, Lost: 90}
	lateAgain := transport.PathUsage{Saturated: 21 * time.Second, Delivered: 35e6, Packets: 24000, Lost: 80}
	var meter saturationMeter
	now := time.Now()
	for _, step := range []struct {
		name  string
		after time.Duration
		usage transport.PathUsage
		want  map[string]schema.Saturation
	}{
		{"start", 0, transport.PathUsage{}, nil},
		{"a catch-up", 10 * time.Second, busy, map[string]schema.Saturation{"b": {Bandwidth: 2e6, Loss: 0.005}}},
		{"too early for a change", time.Second, busy, map[string]schema.Saturation{"b": {Bandwidth: 2e6, Loss: 0.005}}},
		{"a short burst", 9 * time.Second, burst, nil},
		{"lost packets were only late", 10 * time.Second, lateAgain, map[string]schema.Saturation{"b": {Bandwidth: 1e6}}},
		{"idle", 10 * time.Second, lateAgain, nil},
	} {
		now = now.Add(step.after)
		meter.update(now, map[string]transport.PathUsage{"b": step.usage, "c": {}})
		if !maps.Equal(meter.saturated, step.want) {
			t.Errorf("%s: %v, want %v", step.name, meter.saturated, step.want)
		}
	}
}
