package ops

import (
	"context"
	"slices"
	"strconv"
	"sync"

	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// While apply or restore --all works, a link tells how to repeat it. When the command has failed, or no longer renews
// the link, status reports the work that is still missing. A later command takes over the resources that it concerns,
// and leaves the others in the link. The link is no change of the cluster, so it bypasses the change set.

// task is what a command records.
type task struct {
	link    *schema.Link[schema.UnfinishedCommand]
	args    []string
	scope   []string // the resources that it concerns
	pending []string // those of them with work
	begins  bool     // it can do some of that work

	wants map[string]map[string]string // see schema.UnfinishedCommand
}

// recordApply records the work of an apply.
func (w worker) recordApply(ctx context.Context, plan rules.DesiredPlan) (end func([]ApplyOutcome)) {
	t := task{link: schema.UnfinishedApply, begins: plan.Changes(), wants: map[string]map[string]string{}}
	if w.InputFile != "" {
		t.args = []string{lastingPath(w.InputFile)}
	}
	if w.file.Voters != nil || w.file.Defaults != nil {
		t.scope = []string{desired.WholeCluster}
	}
	if len(plan.Cluster) > 0 {
		t.pending = []string{desired.WholeCluster}
		t.wants[desired.WholeCluster] = w.clusterWants(plan)
	}
	for _, g := range plan.Resources {
		t.scope = append(t.scope, string(g.Name))
		if g.Request != nil || len(g.Differences) > 0 {
			t.pending = append(t.pending, string(g.Name))
			t.wants[string(g.Name)] = wantsOf(g.Differences)
		}
	}
	return w.record(ctx, t)
}

func wantsOf(differences []rules.Difference) map[string]string {
	wants := map[string]string{}
	for _, d := range differences {
		wants[d.Key] = d.To
	}
	return wants
}

// clusterWants returns the values for the voters and the defaults. If cluster.yaml only counts the voters, any nodes
// will do.
func (w worker) clusterWants(plan rules.DesiredPlan) map[string]string {
	wants := wantsOf(plan.Cluster)
	if plan.Voters != nil && w.file.Voters.Count > 0 {
		wants[desired.VotersKey] = strconv.Itoa(w.file.Voters.Count)
	}
	return wants
}

// recordRestore records the work of restore --all. due is a subset of the directories of the source.
func (w worker) recordRestore(ctx context.Context, src RestoreSource, all, due []StoredResource) (end func([]ApplyOutcome)) {
	args := append([]string{src.LastingName(w.Session)}, status.RestoreOptions(src.Order(w.Session, "", ""))...)
	if src.Drill {
		args = append(args, "--rehearsal")
	}
	if w.startServices {
		args = append(args, "--start-services")
	}
	name := func(c StoredResource) string { return c.Resource }
	canBegin := func(c StoredResource) bool { return c.Err == nil }
	return w.record(ctx, task{
		link:    schema.UnfinishedRestore,
		args:    args,
		scope:   append(lists.Map(all, name), desired.WholeCluster),
		pending: lists.Map(due, name),
		begins:  slices.ContainsFunc(due, canBegin),
	})
}

// record keeps the link fresh until the call of end. A command that begins nothing only completes earlier ones.
func (w worker) record(ctx context.Context, t task) (end func([]ApplyOutcome)) {
	if w.DryRun {
		return func([]ApplyOutcome) {}
	}
	if !t.begins {
		return func(outcomes []ApplyOutcome) {
			recorded := t.link.Get(w.Tree).All()
			if errorOf(outcomes) == nil && len(t.others(recorded)) < len(recorded) {
				w.storeRecord(t, nil, false)
			}
		}
	}
	w.storeRecord(t, t.pending, false)
	running, stop := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for wait.Sleep(running, schema.UnfinishedLife/3) == nil {
			w.storeRecord(t, t.pending, false)
		}
	})
	return func(outcomes []ApplyOutcome) {
		stop()
		renewer.Wait()
		w.storeRecord(t, t.left(outcomes), true)
	}
}

// left returns the resources that have failed, or were not tried.
func (t task) left(outcomes []ApplyOutcome) []string {
	tried := map[string]bool{}
	var failed []string
	for _, o := range outcomes {
		tried[o.Resource] = true
		if o.Failed() {
			failed = append(failed, o.Resource)
		}
	}
	untried := lists.Filter(t.pending, func(name string) bool { return !tried[name] })
	return append(untried, failed...)
}

// others returns the recorded commands with the work that the task does not take over. A repetition takes over all of
// it, also if its file has lost a resource.
func (t task) others(recorded []schema.UnfinishedCommand) (list []schema.UnfinishedCommand) {
	for _, c := range recorded {
		isRepeated := len(t.args) > 0 && slices.Equal(c.Args, t.args)
		c.Resources = lists.Filter(c.Resources, func(name string) bool { return !slices.Contains(t.scope, name) })
		if !isRepeated && len(c.Resources) > 0 {
			list = append(list, c)
		}
	}
	return list
}

// storeRecord writes the link, with the task unless no resource is left.
func (w worker) storeRecord(t task, left []string, ended bool) {
	if _, err := w.Tree.Rescan(schema.DefaultsDir.Path); err != nil {
		w.Detail("look at the tree: %v", err)
	}
	list := t.others(t.link.Get(w.Tree).All())
	if len(left) > 0 {
		list = slices.Insert(list, 0, schema.UnfinishedCommand{Host: w.Node, Args: t.args, Failed: ended, Resources: left, Wants: t.wants})
	}
	if err := w.Tree.Touch(t.link.Path, t.encode(list)); err != nil {
		w.Detail("record the command: %v", err) // its changes fail, too
	}
}

// encode returns the value of the link. To make that fit, it leaves out the resources that are tried first, then old
// commands, the values of the last resource, and at last the arguments.
func (t task) encode(list []schema.UnfinishedCommand) string {
	for len(list) > 0 {
		for i := range list {
			list[i].Wants = wantsFor(list[i].Resources, list[i].Wants)
		}
		newest := list[0]
		newest.Earlier = list[1:]
		if _, text := t.link.To(newest); len(text) <= symlinktree.MaxNewValue {
			return text
		}
		largest := &list[0]
		for i := range list {
			if len(list[i].Resources) > len(largest.Resources) {
				largest = &list[i]
			}
		}
		switch count := len(largest.Resources); {
		case count > 1:
			largest.Resources = largest.Resources[count/2:]
			largest.Partial = true
		case len(list) == 1 && len(newest.Wants) > 0:
			list[0].Wants = nil
			list[0].Partial = true
		case len(list) == 1 && newest.Args != nil:
			list[0].Args = nil
		default:
			list = list[:len(list)-1]
		}
	}
	return symlinktree.Deleted
}

// wantsFor returns the values of some resources only.
func wantsFor(names []string, all map[string]map[string]string) map[string]map[string]string {
	wants := map[string]map[string]string{}
	for _, name := range names {
		if len(all[name]) > 0 {
			wants[name] = all[name]
		}
	}
	return wants
}
