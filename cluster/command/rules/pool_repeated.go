package rules

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// CheckSameRequest refuses to create a resource whose name is in use, unless it is placed as q asks.
func CheckSameRequest(t symlinktree.Reader, r symlinktree.Resource, q pool.Request) error {
	p, placed := schema.Placed.Of(r).Lookup(t)
	if !placed {
		if schema.Size.Of(r).Exists(t) || len(symlinktree.Members(t, r)) > 0 {
			return refusal.Exists.New(fmt.Sprintf("use another name; marsadm set-copies %s %d adds missing copies in pools", r, q.Copies),
				"it exists already, outside of pools: members %s", Words(symlinktree.Members(t, r)))
		}
		return nil
	}
	if slices.ContainsFunc(p.Replicas, func(x schema.PlacedReplica) bool { return schema.Release.Of(r, x.ID).Exists(t) }) {
		return refusal.New("use another name, or repeat that command", "a command that deletes its disks has not finished")
	}
	if texts, hints := differences(t, r, p, q); len(texts) > 0 {
		return refusal.Exists.New(strings.Join(hints, "; "), "it exists already, with %s", strings.Join(texts, "; "))
	}
	return nil
}

// differences returns how a resource differs from the request, and a hint that resolves each difference.
func differences(t symlinktree.Reader, r symlinktree.Resource, p schema.Placement, q pool.Request) (texts, hints []string) {
	add := func(hint, format string, args ...any) {
		texts, hints = append(texts, fmt.Sprintf(format, args...)), append(hints, hint)
	}
	if size := PlacedSize(t, r); size != q.Size {
		add(SizeHint(string(r), size, q.Size), "%d bytes, not %d", size, q.Size)
	}
	hosts := HostsOf(lists.Filter(pool.Replicas(t, r), func(x schema.PlacedReplica) bool { return x.Replaces == "" }))
	unnamed := lists.Filter(hosts, func(h string) bool { return !slices.Contains(q.Nodes, h) })
	for i, host := range lists.Filter(q.Nodes, func(h string) bool { return !slices.Contains(hosts, h) }) {
		hint := fmt.Sprintf("on %s: marsadm join-resource %s --pool POOL", host, r)
		if i < len(unnamed) {
			hint = fmt.Sprintf("marsadm move %s %s %s", r, unnamed[i], host)
		}
		add(hint, "no replica on %s", host)
	}
	policy, setCopies := pool.PolicyOf(t, r), fmt.Sprintf("marsadm set-copies %s %d", r, q.Copies)
	if len(hosts) != q.Copies && policy.Copies != q.Copies {
		add(setCopies, "--copies %d, not %d", len(hosts), q.Copies)
	}
	option := func(name, asked, first, now string) {
		switch asked {
		case first, now:
		case "":
			add(fmt.Sprintf("add --%s %s", name, now), "--%s %s", name, now)
		default:
			add(fmt.Sprintf("%s --%s %s", setCopies, name, asked), "--%s %q, not %q", name, now, asked)
		}
	}
	option("pool", q.Pool, p.Pool, policy.Pool)
	option("spread", q.Spread, p.Spread, policy.Spread)
	return texts, hints
}

// PlanRepeatedRequest stores what a request for an existing resource can reach without a change of its disks.
func PlanRepeatedRequest(t symlinktree.Reader, r symlinktree.Resource, q pool.Request) []change.Op {
	policy := pool.PolicyOf(t, r)
	if q.ReplaceAfter == 0 || q.ReplaceAfter == policy.ReplaceAfter {
		return nil
	}
	policy.Copies = max(policy.Copies, q.Copies)
	policy.ReplaceAfter = q.ReplaceAfter
	policy.Exact = true
	return []change.Op{change.Set(schema.WantedCopies.Of(r).To(policy))}
}
