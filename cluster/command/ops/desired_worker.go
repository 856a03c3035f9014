package ops

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// worker runs the operations of other commands. Its session has no Force, because that means something else to each.
type worker struct {
	*control.Session
	command *control.Session // for the messages of the command itself
	silent  []string         // the nodes that have not answered at its start
	told    *atomic.Bool     // a change was reported
	file    *desired.State   // of apply; nil for other commands
	shorten bool             // a retention or an archive can become shorter

	startServices bool // restored services get no hold
}

func newWorker(s *control.Session) worker {
	mu := new(sync.Mutex)
	inner := *s
	command := *s
	inner.Observer = observer{s.Observer, mu, true}
	inner.Force = false
	inner.NoWait = false
	inner.Script = false
	command.Observer = observer{s.Observer, mu, false}
	command.Script = false // a script would get evacuated nodes
	return worker{Session: &inner, command: &command, told: new(atomic.Bool)}
}

// begin waits for the cluster, once for all resources.
func begin(ctx context.Context, s *control.Session) (w worker, err error) {
	if s.NoWait || s.Host != s.Node {
		return w, refusal.Usage("%s takes all steps itself, so --no-wait and --host do not apply", s.Command)
	}
	w = newWorker(s)
	w.silent, err = s.WaitCluster(ctx, "", control.ExchangeChanges)
	if s.DryRun {
		w.silent = lists.Filter(rules.PeersOf(s.Tree, "", s.Node), s.Status().Silent)
	}
	return w, err
}

// end passes the changes to the other nodes, and lists the settings of cluster.yaml that are not satisfied yet.
func (w worker) end(ctx context.Context, err error) {
	changed := w.told.Load() || (w.ChangeSet != nil && w.ChangeSet.Changed(true))
	if changed {
		w.AskRunning(ctx)
	}
	if err != nil || (changed && w.DryRun) {
		return
	}
	var unmet []status.WishReport
	if w.file != nil {
		unmet = unmetOf(w.command, *w.file)
	}
	switch {
	case changed:
	case len(unmet) == 0:
		w.command.Done("nothing differs")
	default:
		w.command.Done("nothing differs in the settings, but not all of them are satisfied")
	}
	w.tellUnmet(unmet)
}

func (w worker) on(r symlinktree.Resource) worker {
	w.Session, w.command = w.For(string(r)), w.command.For(string(r))
	return w
}

// tell reports a change. The verb ends with e.
func (w worker) tell(verb, what string, differences []rules.Difference) {
	if len(differences) > 0 {
		what += ": " + strings.Join(lists.Map(differences, rules.Difference.String), ", ")
	}
	w.told.Store(true)
	w.ChangeSet.NoteChange()
	if w.DryRun {
		w.command.Plan("would %s %s", verb, what)
	}
	w.command.Done("%sd %s", verb, what)
}

func (w worker) placedHosts() []string { return rules.HostsOf(pool.Replicas(w.Tree, w.Res)) }

// failure adds the resource to each error of a list.
func (w worker) failure(err error) error { return refusal.Join(lists.Map(flatten(err), w.Named)) }

func errorOf(outcomes []ApplyOutcome) error {
	return refusal.Join(flatten(lists.Map(outcomes, func(o ApplyOutcome) error { return o.Err })...))
}

func flatten(errs ...error) (all []error) {
	for _, err := range errs {
		if list, ok := err.(refusal.List); ok {
			all = append(all, flatten(list...)...)
		} else {
			all = append(all, err)
		}
	}
	return all
}

// inParallel returns the outcomes in the order of the list.
func inParallel[T any](list []T, limit int, run func(T) ApplyOutcome) []ApplyOutcome {
	outcomes, running := make([]ApplyOutcome, len(list)), make(chan struct{}, limit)
	var wg sync.WaitGroup
	for i, item := range list {
		running <- struct{}{}
		wg.Go(func() {
			outcomes[i] = run(item)
			<-running
		})
	}
	wg.Wait()
	return outcomes
}

// observer passes on one message at a time.
type observer struct {
	control.Observer
	mu    *sync.Mutex
	terse bool // results become details
}

func (o observer) Notify(s *control.Session, kind control.Kind, text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.terse && kind == control.Info {
		kind = control.Detail
	}
	o.Observer.Notify(s, kind, text)
}

func (o observer) Wait(s *control.Session, what string) (func(string), func()) {
	update, done := o.Observer.Wait(s, what)
	return func(missing string) {
		o.mu.Lock()
		defer o.mu.Unlock()
		update(missing)
	}, done
}
