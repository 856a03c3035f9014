package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/admin/change"
	"mars/internal/admin/control"
	"mars/internal/admin/refusal"
	"mars/internal/admin/rules"
	"mars/symlinktree"
)

// deadAfter is the silence after which a failover takes a primary for dead: ten heartbeats, and longer than a restart
// of marsd. With a window above the default, half of that window counts, as in other operations.
const deadAfter = 2 * status.FreshAge

// FailoverOptions are the options of Failover.
type FailoverOptions struct {
	MaxLoss    *time.Duration // nil: no limit
	IgnoreSync bool           // of a handover; see Primary
}

// Outcome is the failover of one resource.
type Outcome struct {
	rules.Failover
	Res  symlinktree.Resource
	Done bool // the host is primary

	s *control.Session
}

// failover is the run of Failover.
type failover struct {
	FailoverOptions
	s      *control.Session
	list   []Outcome
	silent []string
	undo   []change.Op // restores the switches that were turned on to fetch
}

// Failover makes the host primary of all resources. It changes no role before all are checked, and before the logs that
// other members have are here.
func Failover(ctx context.Context, s *control.Session, resources []string, o FailoverOptions) ([]Outcome, error) {
	if s.Host != s.Node {
		return nil, refusal.New("run it on "+s.Host, "only %s itself can tell which members it reaches", s.Host)
	}
	f := &failover{FailoverOptions: o, s: s}
	for _, res := range resources {
		f.list = append(f.list, Outcome{Res: symlinktree.Resource(res), s: s.For(res)})
	}
	if err := f.prepare(ctx); err != nil {
		return f.list, refusal.Join(append(refusal.Split(err), s.Undoing().Apply(f.undo)))
	}
	for i := range f.list {
		f.state(&f.list[i])
	}
	// All takeovers are ordered first, so that their replays run side by side.
	if err := f.each(f.order); err != nil {
		return f.list, err
	}
	return f.list, f.each(func(x *Outcome) error { return f.finish(ctx, x) })
}

// each calls step for every resource, also after an error.
func (f *failover) each(step func(*Outcome) error) error {
	errs := make([]error, len(f.list))
	for i := range f.list {
		errs[i] = f.list[i].s.Named(step(&f.list[i]))
	}
	return refusal.Join(errs)
}

// prepare plans all resources, and fetches what their takeovers need. Fetching can take long: it plans again after
// that, because the old primary may be back, or a source gone.
func (f *failover) prepare(ctx context.Context) error {
	for {
		if err := f.ask(ctx); err != nil {
			return err
		}
		if err := f.each(func(x *Outcome) error { return f.plan(ctx, x) }); err != nil {
			return err
		}
		waited := false
		for i := range f.list {
			x := &f.list[i]
			if x.Method != rules.Takeover {
				continue
			}
			fetched, err := f.fetch(ctx, x)
			if err != nil {
				return x.s.Named(err)
			}
			// A primary that answers is passed over by force. It goes on writing, so there is always more to fetch.
			waited = waited || fetched && (!f.s.Force || slices.Contains(f.silent, x.Old))
		}
		if !waited {
			return f.each(f.settle)
		}
	}
}

// ask gets the latest links of all members, and finds the silent ones.
func (f *failover) ask(ctx context.Context) (err error) {
	s := f.s.For("")
	if s.Window <= status.DefaultWindow {
		s.Window = min(s.Window, 2*deadAfter)
	}
	var members, names []string
	for _, x := range f.list {
		if !rules.Serves(s.Tree, x.Res, s.Host) {
			members = append(members, status.Members(s.Tree, string(x.Res))...)
		}
		names = append(names, string(x.Res))
	}
	slices.Sort(members)
	members = slices.DeleteFunc(slices.Compact(members), func(m string) bool { return m == s.Node })
	if s.DryRun {
		c := s.Status()
		f.silent = slices.DeleteFunc(members, func(m string) bool { return c.Contact(m).Within(s.Window / 2) })
		return nil
	}
	for {
		if f.silent, err = s.Ask(ctx, append(members, s.Node), strings.Join(names, ","), control.ExchangeChanges); err != nil {
			return err
		}
		// Ask does not wait long for a marsd that has stopped in order. A primary may only be restarting.
		restarting := slices.IndexFunc(f.list, func(x Outcome) bool {
			old := rules.OldPrimary(s.Tree, x.Res)
			k := s.Status().Contact(old)
			return slices.Contains(f.silent, old) && k.Heard && k.Silence < s.Window/2 && !rules.SteppedDown(s.Tree, x.Res, old)
		})
		if restarting < 0 {
			return nil
		}
		if err := s.Sleep(ctx, "the primary of "+names[restarting]+" is back, or has been silent for "+(s.Window/2).String(), time.Second); err != nil {
			return err
		}
	}
}

// plan plans one resource. For a handover it also makes the checks of Primary.
func (f *failover) plan(ctx context.Context, x *Outcome) (err error) {
	s := x.s
	x.Failover, err = rules.PlanFailover(s.Status(), rules.FailoverInput{Silent: f.silent, Force: s.Force, MaxLoss: f.MaxLoss})
	if err != nil || x.Method != rules.Handover {
		return err
	}
	s = unforced(s)
	if err := rules.CheckPrimary(s.Tree, primaryInput(s, f.IgnoreSync)); err != nil || x.Old == s.Host {
		return err
	}
	if err := awaitOldUnused(ctx, s, x.Old); err != nil {
		return err
	}
	possible := func(t *symlinktree.Snapshot) (bool, string, error) {
		_, err := rules.CheckPositions(t, s.Res, x.Old, s.Host)
		return err == nil, "", err
	}
	if ok, _, err := possible(s.Tree.Snapshot()); ok || s.DryRun {
		return err
	}
	return s.AwaitChecked(ctx, "a handover is possible", possible)
}

// unforced returns a session for a handover, in which force has no meaning.
func unforced(s *control.Session) *control.Session {
	s = s.For(string(s.Res))
	s.Force = false
	return s
}

// fetch waits until the host has the logs of the members that answer, or one of them has become silent. It reports
// whether it has waited.
func (f *failover) fetch(ctx context.Context, x *Outcome) (waited bool, err error) {
	s := x.s
	lacks := func(t *symlinktree.Snapshot) string { return rules.NotFetched(t, s.Res, s.Host, x.End, f.silent) }
	if lacks(s.Tree.Snapshot()) == "" {
		return false, nil
	}
	if x.Fetch > 0 {
		s.Inform("%s: %s has %s that %s lacks: fetching them first", s.Res, strings.Join(x.Sources, " or "), status.SizeText(x.Fetch), s.Host)
	}
	batch := rules.PlanResume(s.Tree, s.Res, s.Host)
	for _, o := range batch {
		f.undo = append(f.undo, change.Set(o.Path, symlinktree.SwitchValue(false)))
	}
	if x.DesignateFirst {
		batch = append(batch, rules.PlanDesignate(s.Tree, s.Res, s.Host)...)
	}
	if err := s.Apply(batch); err != nil {
		return false, err
	}
	dirs := []string{s.Res.Dir(), s.Res.ActualDir(s.Host)}
	for _, m := range append([]string{x.Old}, x.Sources...) {
		dirs = append(dirs, symlinktree.ActualDir(m), s.Res.ActualDir(m))
	}
	err = s.Await(ctx, s.Where(), "the logs of the other members are here", dirs, func(t *symlinktree.Snapshot) (bool, string) {
		c, missing := s.Status(), lacks(t)
		gone := slices.ContainsFunc(x.Sources, func(m string) bool { return !c.Contact(m).Within(deadAfter) })
		back := slices.Contains(f.silent, x.Old) && c.Contact(x.Old).Within(min(status.FreshAge, s.Window/2))
		return missing == "" || gone || back, missing
	})
	var late *refusal.TimeoutError
	if errors.As(s.Explain(err, "wrn-fetch-stalled", "inf-fetch", "err-replay-stop"), &late) {
		late.Hint = fmt.Sprintf("no role has changed; repeat it with a longer --timeout, or run it on %s", strings.Join(x.Sources, " or "))
	}
	return !s.DryRun, err
}

// settle checks the loss of a takeover for the last time, with the logs that are here now.
func (f *failover) settle(x *Outcome) error {
	if x.Method != rules.Takeover {
		return nil
	}
	s := x.s
	if x.Fetch > 0 && !s.DryRun { // the plan is older than the logs
		var err error
		if x.Failover, err = rules.PlanFailover(s.Status(), rules.FailoverInput{Silent: f.silent, Force: s.Force, NoFetch: true}); err != nil {
			return err
		}
	}
	return rules.CheckLoss(s.Res, x.Failover, f.MaxLoss)
}

// state tells what the failover of a resource is about to do, and what that loses.
func (f *failover) state(x *Outcome) {
	s := x.s
	switch {
	case x.Method == rules.Unchanged:
		return
	case x.Method == rules.Handover && x.Old == s.Host:
		s.Inform("%s: %s had the role last: no write is lost", s.Res, s.Host)
	case x.Method == rules.Handover:
		s.Inform("%s: %s answers: planned handover, no write is lost", s.Res, x.Old)
	case slices.Contains(f.silent, x.Old):
		s.Inform("%s: %s does not answer: %s takes over", s.Res, x.Old, s.Host)
	default:
		s.Inform("%s: %s takes over without a handover", s.Res, s.Host)
	}
	if x.Method == rules.Takeover {
		for _, line := range x.Statement() {
			s.Inform("%s: %s", s.Res, line)
		}
	}
	warnFlushWaits(s, s.Host, rules.AsPrimary(s.Tree, s.Res, s.Host))
}

// order designates the host for a takeover, and accepts its loss.
func (f *failover) order(x *Outcome) error {
	if x.Method != rules.Takeover {
		return nil
	}
	t, s := x.s.Tree.Snapshot(), x.s
	return s.Apply(append(rules.PlanResume(t, s.Res, s.Host), rules.PlanTakeover(t, s.Res, s.Host, x.End)...))
}

// finish waits for a takeover, or makes a handover.
func (f *failover) finish(ctx context.Context, x *Outcome) (err error) {
	s := unforced(x.s)
	switch x.Method {
	case rules.Unchanged:
		s.Inform("%s is primary of %s already", s.Host, s.Res)
	case rules.Handover:
		err = Primary(ctx, s, f.IgnoreSync)
	default:
		if err = takeOverWithServices(ctx, s); err == nil && !s.NoWait && x.Old != "" && (x.Lost > 0 || x.Unlogged || len(x.Unknown) > 0) {
			s.Done("%s: if %s has writes that %s lacks, marsadm why %s reports a split brain; then on %s: marsadm invalidate %s", s.Res, x.Old, s.Host, s.Res, x.Old, s.Res)
		}
	}
	x.Done = err == nil && (x.Method == rules.Unchanged || !s.DryRun && !s.NoWait)
	return err
}
