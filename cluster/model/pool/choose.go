package pool

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Request describes the replicas that need pools.
type Request struct {
	Size      int64
	Data      int64    // bytes that the replica is known to copy
	Names     []string // of the resource and its volumes
	Block     int64    // logical block size of the device; 0: that of its first disk
	Copies    int
	Pool      string   // "": any
	Nodes     []string // each gets a replica; at most Copies
	Preferred []string
	Allowed   []string // empty: all
	Spread    string   // the label whose values have to differ
	Taken     []string // values of that label that other replicas have

	// OrEvacuated allows evacuated nodes if the others do not suffice.
	OrEvacuated bool

	ReplaceAfter int64                 // see schema.CopyPolicy
	Clone        schema.CloneOrder     // if it has a source, the resource begins as an incomplete clone
	Origin       *schema.ContentOrigin // nil: none is recorded
	Unconfigured string                // the value of schema.Unconfigured, if the caller has settings for the resource

	Format bool               // the first volume is to be formatted
	Hold   schema.ServiceHold // with which the service begins
}

// Choose returns a pool on another host for each copy: first on the required hosts, then on the preferred ones, then
// where the real space suffices for the whole size, and most of the limit is free.
// If there is no such choice, the error says why pools do not fit.
func Choose(offers []Offer, q Request) ([]Offer, error) {
	m := matching{spread: q.Spread, fitting: make(map[string][]Offer), byValue: make(map[string]Offer)}
	hosts := slices.Concat(q.Nodes, q.Preferred)
	var reasons []string
	mostFree := func(a, b Offer) int {
		return cmp.Or(cmp.Compare(min(b.Room(), q.Size), min(a.Room(), q.Size)), cmp.Compare(b.Free, a.Free))
	}
	for _, o := range slices.SortedStableFunc(slices.Values(offers), mostFree) {
		if !q.concerns(o) {
			continue
		}
		if why := q.obstacle(o); why != "" {
			reasons = append(reasons, fmt.Sprintf("pool %s on %s: %s", o.Name, o.Host, why))
			continue
		}
		m.fitting[o.Host], hosts = append(m.fitting[o.Host], o), append(hosts, o.Host)
	}
	avoided := func(host string) bool { return slices.ContainsFunc(m.fitting[host], q.avoids) }
	hosts = append(slices.DeleteFunc(slices.Clone(hosts), avoided), lists.Filter(hosts, avoided)...)
	var chosen []string
	for _, host := range hosts {
		switch {
		case len(chosen) == q.Copies || slices.Contains(chosen, host):
		case m.add(host, make(map[string]bool)):
			chosen = append(chosen, host)
		case slices.Contains(q.Nodes, host):
			return nil, q.failure(host+" has no", reasons)
		}
	}
	switch {
	case len(chosen) == 0:
		return nil, q.failure("no node has a", reasons)
	case len(chosen) < q.Copies:
		return nil, q.failure(fmt.Sprintf("only %d of %d copies can get a node with a", len(chosen), q.Copies), reasons)
	}
	list := make([]Offer, len(chosen))
	for _, o := range m.byValue {
		list[slices.Index(chosen, o.Host)] = o
	}
	return list, nil
}

func (q Request) concerns(o Offer) bool {
	allowed := len(q.Nodes) < q.Copies && (len(q.Allowed) == 0 || slices.Contains(q.Allowed, o.Host))
	return (q.Pool == "" || q.Pool == o.Name) && (allowed || slices.Contains(q.Nodes, o.Host))
}

func (q Request) avoids(o Offer) bool { return o.Evacuated && !slices.Contains(q.Nodes, o.Host) }

// The reasons why no pool of a node is chosen.
const (
	EvacuatedText = "the node is evacuated"
	DrainedText   = "the node is drained"
)

// obstacle returns why a pool cannot get a replica; "" if it can.
func (q Request) obstacle(o Offer) string {
	switch value := input.Lookup(o.Labels, q.Spread); {
	case o.Problem != "":
		return o.Problem
	case o.Drained:
		return DrainedText
	case o.Free < q.Size:
		return input.FormatSize(o.Free>>20<<20) + " free"
	case o.Room() < q.Data:
		return fmt.Sprintf("%s of real space for %s of data", input.FormatSize(o.Room()>>20<<20), input.FormatSize(q.Data))
	case q.avoids(o) && !q.OrEvacuated:
		return EvacuatedText
	case NameObstacle(o.Kind, q.Names...) != "":
		return NameObstacle(o.Kind, q.Names...)
	case q.Spread != "" && value == "":
		return "no label " + q.Spread
	case q.Spread != "" && slices.Contains(q.Taken, value):
		return fmt.Sprintf("another replica has %s=%s", q.Spread, value)
	}
	return ""
}

// maxReasons is the number of pools that an error names.
const maxReasons = 6

func (q Request) failure(start string, reasons []string) error {
	wanted := strings.TrimSpace("pool "+q.Pool) + " with " + input.FormatSize(q.Size) + " free"
	if q.Spread != "" {
		wanted += " and a different " + q.Spread
	}
	if len(reasons) > maxReasons {
		reasons = append(reasons[:maxReasons], "...")
	}
	return fmt.Errorf("%s %s", start, strings.Join(append([]string{wanted}, reasons...), "; "))
}

// matching is a bipartite matching of hosts and values of a label. The pools of one host can have different values.
type matching struct {
	spread  string
	fitting map[string][]Offer // by host, best first
	byValue map[string]Offer
}

// add gives host a pool. It moves hosts that were added before to other pools if that is necessary.
func (m matching) add(host string, tried map[string]bool) bool {
	for _, o := range m.fitting[host] {
		value := cmp.Or(input.Lookup(o.Labels, m.spread), host)
		if tried[value] {
			continue
		}
		tried[value] = true
		if holder, taken := m.byValue[value]; !taken || m.add(holder.Host, tried) {
			m.byValue[value] = o
			return true
		}
	}
	return false
}

// FurtherReplica returns the request for one more replica of a resource, beside copies with these labels. It marks the
// offers of the nodes that have a replica.
func FurtherReplica(t symlinktree.Reader, r symlinktree.Resource, offers []Offer, taken []string) Request {
	policy := PolicyOf(t, r)
	q := Request{Data: DataOf(t, r), Names: []string{string(r)}, Copies: 1, Pool: policy.Pool, Spread: policy.Spread, Taken: taken}
	for _, v := range schema.Layout.Of(r).Get(t).Volumes() {
		q.Size, q.Names = q.Size+v.Size, append(q.Names, v.Name)
	}
	placed := schema.Placement{Replicas: Replicas(t, r)}
	for i, o := range offers {
		if _, ordered := placed.On(o.Host); ordered || schema.Disk.Of(r, o.Host).Exists(t) || schema.Device.Of(r, o.Host).Exists(t) {
			offers[i].Problem = "the node has a replica, or would get one"
		}
	}
	return q
}
