package ops

import (
	"context"
	"slices"
	"sync"

	"mars/cluster/command/control"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// roleCount spreads the replicas and the primary roles of restores that run at the same time.
type roleCount struct {
	mu     sync.Mutex
	hosts  []string
	byHost map[string]int
}

func countRoles(t symlinktree.Reader) *roleCount {
	c := &roleCount{hosts: symlinktree.Hosts(t), byHost: map[string]int{}}
	for _, r := range symlinktree.Resources(t) {
		c.byHost[schema.Primary.Of(r).Get(t)]++
	}
	return c
}

// nextHosts returns all hosts, each time with another one first.
func (c *roleCount) nextHosts() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := min(1, len(c.hosts))
	c.hosts = slices.Concat(c.hosts[first:], c.hosts[:first])
	return c.hosts
}

// assign gives a primary role to the first of the members with the fewest.
func (c *roleCount) assign(members []string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	host := slices.MinFunc(members, func(a, b string) int { return c.byHost[a] - c.byHost[b] })
	c.byHost[host]++
	return host
}

// spreadRole hands a resource over that this node has just restored, if another member has fewer primary roles.
func (w worker) spreadRole(ctx context.Context, roles *roleCount) {
	host := roles.assign(append([]string{w.Node}, w.placedHosts()...))
	if host == w.Node || w.DryRun {
		return
	}
	ctx, cancel := w.Within(ctx, control.DefaultOptions().Timeout)
	defer cancel()
	if err := primary(ctx, w.On(host), false); err != nil {
		w.Warn("%s has not become the primary of %s: %v", host, w.Res, err)
	} else {
		w.command.Done("the primary of %s is %s", w.Res, host)
	}
}
