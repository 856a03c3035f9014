package daemon

import (
	"maps"
	"math"
	"slices"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
	"mars/transport"
)

const (
	// saturationWindow is the least time of one measurement. A shorter burst is not worth a note.
	saturationWindow = 5 * time.Second
	// saturatedShare is the part of that time for which a network has to limit the traffic.
	saturatedShare = 0.7
)

// saturationMeter finds the peers to which the network limits the traffic.
type saturationMeter struct {
	at        time.Time
	counters  map[string]transport.PathUsage // at that time
	saturated map[string]schema.Saturation   // until that time
}

// update takes the present counters, unless the latest ones are too recent.
func (m *saturationMeter) update(now time.Time, counters map[string]transport.PathUsage) {
	elapsed := now.Sub(m.at)
	if elapsed < saturationWindow {
		return
	}
	m.saturated = map[string]schema.Saturation{}
	for peer, usage := range counters {
		before := m.counters[peer]
		if (usage.Saturated - before.Saturated).Seconds() < saturatedShare*elapsed.Seconds() {
			continue
		}
		loss := float64(max(usage.Lost-before.Lost, 0)) / float64(max(usage.Packets-before.Packets, 1))
		m.saturated[peer] = schema.Saturation{
			Bandwidth: int64(float64(usage.Delivered-before.Delivered) / elapsed.Seconds()),
			Loss:      math.Round(min(loss, 1)*1e4) / 1e4,
		}
	}
	m.at = now
	m.counters = counters
}

// publishSaturation tells to which peers the network is the limit.
func (p *StatusPublisher) publishSaturation() {
	node := p.cfg.Node
	p.saturation.update(time.Now(), p.cfg.Peers.PathUsage())
	saturated := p.saturation.saturated
	for at, e := range schema.Saturated.Row.In(p.cfg.Tree.List(schema.HostStatusDir.Of(node).Path)) {
		if _, stays := saturated[at.Key]; !stays {
			p.put(e.Path, symlinktree.Deleted)
		}
	}
	for _, peer := range slices.Sorted(maps.Keys(saturated)) {
		p.put(schema.Saturated.Of(node, peer).To(saturated[peer]))
	}
}
