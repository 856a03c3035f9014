package rules

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/desired"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// The code in desired*.go compares cluster.yaml with the cluster, and checks that the cluster can reach the whole
// desired state. It does no I/O; package ops carries the plan out.

// DesiredPlan lists the changes that marsadm apply has to make. It is complete before the first change, so that a mistake in
// cluster.yaml changes nothing.
type DesiredPlan struct {
	Voters    *desired.Voters  // with their names; nil: they stay
	Defaults  desired.Settings // nil: they stay
	Cluster   []Difference     // of these two
	Resources []Goal           // in the order of cluster.yaml
	Unlisted  string           // names the resources and volumes that cluster.yaml lacks
}

// Goal is the desired state of one resource, with the defaults filled in.
type Goal struct {
	desired.Resource
	Request     *pool.Request // nil: it is created already
	Differences []Difference
	Archived    schema.ServiceHold // names the backup target that may have data of this new resource

	Err   error    // why the resource cannot be changed now
	Notes []string // about values that were read otherwise than typed
}

// Difference is a key that changes. From is empty if the key is new, and To if a default is removed.
type Difference struct{ Key, From, To string }

func (d Difference) String() string {
	if d.From == "" {
		return d.Key + " " + d.To
	}
	return fmt.Sprintf("%s %s -> %s", d.Key, d.From, cmp.Or(d.To, "unset"))
}

// Restoring is the value of schema.Unconfigured for restore --all.
const Restoring = "restore"

// desiredPlanner has the cluster as it will be after the goals so far.
type desiredPlanner struct {
	status.Context // its pools lack the space of those goals
	base           symlinktree.Reader
	pools          map[string]change.Op // by path
	primaries      map[string]int       // by host
	hasVoters      bool
	services       *ServiceIndex // of the tree and of those goals

	file     desired.State
	silent   []string
	force    bool
	mistakes []error

	obstacles []error // of the resource that is being planned
}

// NewDesiredPlan returns the plan for cluster.yaml, or an error for each key that the cluster cannot reach. A resource that
// only has to wait gets Goal.Err instead. With force a retention or an archive can become shorter.
func NewDesiredPlan(ctx context.Context, c *status.Context, file desired.State, silent []string, force bool) (plan DesiredPlan, err error) {
	p := &desiredPlanner{Context: *c, base: c.Tree, pools: map[string]change.Op{}, primaries: map[string]int{}, file: file, silent: silent, force: force}
	p.services = NewServiceIndex(c.Tree)
	p.resolveOff(file.Defaults)
	p.planVoters(&plan)
	p.planDefaults(&plan)
	if len(p.mistakes) > 0 { // each resource would repeat them
		return plan, refusal.Join(p.mistakes)
	}
	listed := map[symlinktree.Resource]bool{}
	for _, r := range file.Resources {
		listed[r.Name] = true
	}
	var unlisted []string
	for _, r := range symlinktree.Resources(p.Tree) {
		p.primaries[schema.Primary.Of(r).Get(p.Tree)]++
		if schema.Size.Of(r).Exists(p.Tree) && !listed[r] {
			unlisted = append(unlisted, string(r))
			p.checkKeepsVoters(plan, r, desired.SpecOf(p.Tree, r))
		}
	}
	plan.Resources = make([]Goal, len(file.Resources))
	var order []*Goal
	for i, r := range file.Resources {
		r.Sizes = maps.Clone(r.Sizes) // they get rounded
		plan.Resources[i].Resource = r
		order = append(order, &plan.Resources[i])
	}
	slices.SortStableFunc(order, func(a, b *Goal) int { return cmp.Compare(b.total(), a.total()) }) // small ones fill the gaps
	for _, g := range order {
		if ctx.Err() != nil {
			return DesiredPlan{}, context.Cause(ctx)
		}
		p.obstacles = nil
		p.resolveOff(g.Settings)
		p.planResource(g)
		g.Err = refusal.Join(p.obstacles)
		p.checkKeepsVoters(plan, g.Name, desired.SpecOf(p.Tree, g.Name).With(g.Settings))
		for name := range desired.SizesOf(p.Tree, g.Name) {
			if name != volume.First && g.Sizes[name] == 0 {
				unlisted = append(unlisted, volume.DeviceName(g.Name, name))
			}
		}
	}
	slices.Sort(unlisted)
	if len(unlisted) > maxNamed {
		unlisted = append(unlisted[:maxNamed], fmt.Sprintf("and %d more", len(unlisted)-maxNamed))
	}
	plan.Unlisted = strings.Join(unlisted, ", ")
	return plan, refusal.Join(p.mistakes)
}

const maxNamed = 5

func (g *Goal) total() (sum int64) {
	for _, size := range g.Sizes {
		sum += min(size, input.MaxSize-sum)
	}
	return sum
}

// check records an error as a mistake. It reports whether there is none.
func (p *desiredPlanner) check(r symlinktree.Resource, key string, err error) bool {
	if err != nil {
		p.mistakes = append(p.mistakes, p.located(r, key, err))
	}
	return err == nil
}

// located adds the line of a key to an error, or else that of its resource.
func (p *desiredPlanner) located(r symlinktree.Resource, key string, err error) error {
	line, lines := p.file.Lines[key], p.file.Lines
	if r != "" {
		line = cmp.Or(lines["resources."+string(r)+"."+key], lines["resources."+string(r)])
	}
	return &refusal.Error{Code: refusal.CodeOf(err), Resource: string(r), Hint: refusal.Hint(err),
		Reason: fmt.Sprintf("line %d: %s: %v", line, key, err)}
}

// SetDefaults adds a change of the defaults.
func (plan *DesiredPlan) SetDefaults(old, next desired.Settings) {
	plan.Defaults = next
	for _, k := range desired.Keys {
		if from, to := old.Text(k, strings.Clone), next.Text(k, strings.Clone); from != to {
			plan.Cluster = append(plan.Cluster, Difference{desired.DefaultsPrefix + k.Name, from, to})
		}
	}
}

func (p *desiredPlanner) planDefaults(plan *DesiredPlan) {
	old, next := desired.Defaults(p.Tree), p.file.Defaults.Over(nil)
	want := desired.Initial().With(next)
	if p.file.Defaults == nil {
		want = desired.Initial().With(old)
	}
	p.checkKeepsVoters(*plan, "each new resource", want)
	if p.file.Defaults == nil || maps.Equal(old, next) {
		return
	}
	plan.SetDefaults(old, next)
	for _, k := range next.Keys() {
		p.check("", "defaults."+k.Name, p.checkValue(k, want, want.Copies.Copies))
	}
	p.checkStorable(next)
}

// checkStorable refuses defaults that no cluster takes.
func (p *desiredPlanner) checkStorable(next desired.Settings) {
	if len(desired.Initial().With(next).Failover.To) > 0 {
		p.check("", "defaults.auto-failover.to", refusal.Usage("it names members, so it belongs to a resource"))
	}
	if _, text := schema.NewResources.To(next); len(text) > symlinktree.MaxNewValue {
		p.check("", desired.DefaultsKey, refusal.Usage("they need more than %d bytes", symlinktree.MaxNewValue))
	}
}

// defaultsOf returns the defaults that count for a resource.
func (p *desiredPlanner) defaultsOf(isNew, unconfigured bool) desired.Settings {
	defaults := p.file.Defaults
	if defaults == nil && (isNew || unconfigured) {
		defaults = desired.Defaults(p.Tree)
	}
	return defaults.Without(func(k *desired.Key) bool { return k == desired.BlockSize && !isNew })
}

// IsUnconfigured reports whether the creation of a resource was interrupted before its defaults were applied.
func IsUnconfigured(t schema.Reader, r symlinktree.Resource) bool {
	return schema.Unconfigured.Of(r).Exists(t) && !schema.Unconfigured.Of(r).Is(t, Restoring)
}

// Wanted returns the values of a resource with settings. The keys about pools do not count without a number of copies.
// An omitted min-copies keeps its value, so that a file from before its default neither blocks commits nor is refused.
func Wanted(now desired.Spec, s desired.Settings) desired.Spec {
	want := now.With(s)
	if want.Copies.Copies == 0 && now.Copies.Copies == 0 {
		want.Copies = now.Copies
	}
	if want.TakesDefaultMinCopies() {
		want.Failover.MinCopies = now.Failover.MinCopies
	}
	return want
}

func (p *desiredPlanner) planResource(g *Goal) {
	r := g.Name
	before := len(p.mistakes)
	failed := func() bool { return len(p.mistakes) > before || len(p.obstacles) > 0 }
	sizes := desired.SizesOf(p.Tree, r)
	now := desired.SpecOf(p.Tree, r)
	isNew := len(sizes) == 0
	unconfigured := IsUnconfigured(p.Tree, r)
	g.Settings = g.Settings.Over(p.defaultsOf(isNew, unconfigured))
	p.Res = string(r)
	if isNew {
		now = desired.Initial()
	}
	want := Wanted(now, g.Settings)
	p.compareSizes(g, sizes)
	for _, k := range now.Differing(want) {
		d := Difference{Key: k.Name, To: want.Text(k)}
		if !isNew {
			d.From = now.Text(k)
			p.check(r, k.Name, p.checkChange(k, now, want))
		}
		g.Differences = append(g.Differences, d)
		if k.Link == desired.Copies.Link {
			p.check(r, k.Name, p.checkValue(k, want, 0))
		}
	}
	if order, incomplete := schema.CloneOf(p.Tree, r); incomplete && len(g.Differences) > 0 {
		p.checkNow(r, g.Differences[0].Key, refusal.New("marsadm why "+p.Res, "%s is %s", r, order.Describe()))
	}
	if failed() || (len(g.Differences) == 0 && !unconfigured) {
		return
	}
	var members []string
	if isNew {
		members = p.place(g, want)
	} else {
		members = p.extend(g, sizes, now, want)
	}
	if !failed() {
		p.checkValues(now, want, members)
		p.checkService(g, now, want)
	}
}
