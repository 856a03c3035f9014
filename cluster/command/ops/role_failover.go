package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/buildtag"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
	"mars/logfile"
	"mars/symlinktree"
)

// FailoverOptions are the options of Failover.
type FailoverOptions struct {
	MaxLoss      *time.Duration // nil: no limit
	AdmitClients bool           // a forced failover forgets the former clients
}

// FailoverOutcome is the failover of one resource.
type FailoverOutcome struct {
	rules.Failover
	Res         symlinktree.Resource
	Done        bool // the host is primary
	FlushBlocks bool // too few members are left for the sync mode

	s        *control.Session
	claim    claim
	restored *rules.PreResyncSnapshot // by this failover; nil: none
	absent   []string                 // as of the plan; see failoverRun.absent
	released string                   // the primary whose designation orderFence has removed
	fenced   bool                     // the old primary has confirmed its fence
	hasLog   bool                     // ... and its whole durable log is here
	ended    bool                     // its last step has run

	confirmed bool // the caller has been asked for consent
}

// failoverRun holds the state that the attempts of one failover share.
type failoverRun struct {
	FailoverOptions
	s       *control.Session
	list    []FailoverOutcome
	silent  []string
	resumed []change.Op // restores the switches that were turned on to fetch
	forNode bool        // see failOverForNode
	asked   bool        // silent is up to date for the next attempt
}

// errReplan ends a step whose plan is out of date: it has fetched logs, a member has become unreachable, or the old
// primary is back.
var errReplan = errors.New("the plan of the failover is out of date")

// Failover makes the host primary of all resources. It changes no role before all are checked, and before the logs that
// other members have are here.
func Failover(ctx context.Context, s *control.Session, resources []string, o FailoverOptions) ([]FailoverOutcome, error) {
	if err := checkFailover(s, resources, o); err != nil {
		return nil, err
	}
	if s.Host != s.Node {
		return nil, refusal.New("run it on "+s.Host, "only %s itself can tell which members it reaches", s.Host)
	}
	f := &failoverRun{FailoverOptions: o, s: s}
	for _, res := range resources {
		f.list = append(f.list, FailoverOutcome{Res: symlinktree.Resource(res), s: s.For(res)})
	}
	return f.list, f.run(ctx)
}

// failOverForNode fails over the resource of the session, as a part of a command for nodes. It refuses if the primary answers.
// silent is the result of FindSilent for all nodes. The host can be another node: it has answered, and has passed on
// each heartbeat that it has received.
func failOverForNode(ctx context.Context, s *control.Session, silent []string, o FailoverOptions) (FailoverOutcome, error) {
	f := &failoverRun{FailoverOptions: o, s: s, list: []FailoverOutcome{{Res: s.Res, s: s}}, silent: silent, forNode: true}
	c := s.Status()
	f.asked = !slices.ContainsFunc(symlinktree.Members(c.Tree, s.Res), func(m string) bool { return c.Silent(m) != slices.Contains(silent, m) })
	err := f.run(ctx)
	return f.list[0], err
}

// run repeats attempt until its plan holds, and undoes what a failed one has prepared.
func (f *failoverRun) run(ctx context.Context) error {
	err := f.attempt(ctx)
	for errors.Is(err, errReplan) {
		err = f.attempt(ctx)
	}
	for _, x := range f.list {
		x.claim.withdraw(x.s)
	}
	if err == nil {
		f.warnSeparate()
		return nil
	}
	f.warnPartial()
	return refusal.Join(slices.Concat(refusal.Split(err), f.liftFences(), []error{f.s.Undoing().Apply(f.resumed)}))
}

// attempt runs the steps of a failover once, each for all resources that are left.
func (f *failoverRun) attempt(ctx context.Context) (err error) {
	if !f.asked {
		if f.silent, err = findSilent(ctx, f.s, f.list); err != nil {
			return err
		}
	}
	f.asked = false
	if f.forNode && slices.Contains(f.silent, f.s.Host) {
		return refusal.New("repeat the command", "%s does not answer any more", f.s.Host)
	}
	// All promotions are requested before the first wait for a device, so that their replays run in parallel.
	for _, step := range []func(context.Context, *FailoverOutcome) error{
		awaitSlowTree, f.plan, f.orderFence, f.awaitFence, f.orderRestore, f.awaitRestore, f.fetch, f.state, orderClaim, f.order, f.finish,
	} {
		var errs []error
		for i := range f.list {
			if x := &f.list[i]; !x.ended {
				errs = append(errs, x.s.Named(step(ctx, x)))
			}
		}
		if err := refusal.Join(errs); err != nil {
			return err
		}
	}
	return f.checkDesignations()
}

// plan plans one resource. For a handover it also makes the checks of Primary.
func (f *failoverRun) plan(ctx context.Context, x *FailoverOutcome) (err error) {
	s, before := x.s, x.Failover
	x.absent = f.absent(s)
	x.Failover, err = rules.PlanFailover(s.Status(),
		rules.FailoverInput{Silent: x.absent, Force: s.Force, MaxLoss: f.MaxLoss, Restored: x.restored, SparesPrimary: f.forNode})
	if err == nil && !s.Force && before.Method == rules.Promotion && x.WithSilent > before.WithSilent {
		return refusal.WouldLoseData.New("bring it back; or repeat the command to go on without them",
			"%s has become unreachable, with %s that %s still lacks",
			strings.Join(before.Sources, " or "), wording.SizeText(x.WithSilent), s.Host)
	}
	if err == nil && !x.confirmed && needsConsent(x.Failover, f.silent) {
		x.confirmed = true
		return confirmStale(s, x.Failover)
	}
	if err != nil || x.Method != rules.Handover {
		return err
	}
	s = unforced(s)
	if err := rules.CheckPrimary(s.Tree, primaryInput(s, true)); err != nil || x.Old == s.Host {
		return err
	}
	if err := awaitVoters(ctx, s, rules.CheckVotersAnswer); err != nil {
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

// needsConsent reports whether a planned failover can lose more than the lag. An old primary that answers sends the rest
// of its log, even if it has to be fenced.
func needsConsent(f rules.Failover, silent []string) bool {
	return f.Stale != "" && slices.Contains(silent, f.Old)
}

// confirmStale needs consent to such a failover.
func confirmStale(s *control.Session, f rules.Failover) error {
	return s.RequireConsent(control.Hazard{
		Effects:  []string{f.Stale},
		Question: fmt.Sprintf("Fail %s over nevertheless?", s.Res),
		Remedy:   f.StaleRemedy(),
	})
}

// unforced returns a copy of a session in which force has no meaning.
func unforced(s *control.Session) *control.Session {
	s = s.For(string(s.Res))
	s.Force = false
	return s
}

// fetch waits until the host has the logs of the members that answer. That can take long, and the time of the loss is
// exact only with these logs, so it asks for a new plan afterwards.
func (f *failoverRun) fetch(ctx context.Context, x *FailoverOutcome) error {
	if x.Method != rules.Promotion || !x.FetchFirst {
		return nil
	}
	dead := ""
	if slices.Contains(f.silent, x.Old) {
		dead = x.Old
	}
	s := watching(x.s, x.Sources, dead)
	lacks := func(t *symlinktree.Snapshot) (bool, string) {
		missing := rules.NotFetched(t, s.Res, s.Host, x.End, x.absent)
		return missing == "", missing
	}
	if done, _ := lacks(s.Tree.Snapshot()); done {
		return nil
	}
	if x.Fetch > 0 {
		s.Inform("%s: %s has %s that %s lacks: fetching them first",
			s.Res, strings.Join(x.Sources, " or "), wording.SizeText(x.Fetch), s.Host)
	}
	if err := f.resume(s); err != nil {
		return err
	}
	err := s.WhileSwitched(true, schema.Attach, schema.Connect).Await(ctx, s.Where(),
		"the logs of the other members are here", []string{s.Res.Dir(), schema.StatusDir.Of(s.Res, s.Host).Path}, lacks)
	if err != nil {
		return withHint(s.Explain(err, "wrn-fetch-stalled", "inf-fetch", "err-replay-stop"),
			fmt.Sprintf("no role has changed. Repeat it, or run it on %s; to go on without these logs: %s",
				rules.Words(x.Sources), rules.ForceHint(s.Res)))
	}
	if s.DryRun || slices.Contains(x.Sources, x.Old) { // a primary that is replaced by force goes on writing
		return nil
	}
	return errReplan
}

// resume turns fetch and replay on, until the failover fails.
func (f *failoverRun) resume(s *control.Session) error {
	batch := rules.PlanResume(s.Tree, s.Res, s.Host)
	for _, o := range batch {
		f.resumed = append(f.resumed, change.Set(o.Path, schema.Off))
	}
	return s.Apply(batch)
}

// state tells what the failover of a resource is about to do, and what that loses.
func (f *failoverRun) state(_ context.Context, x *FailoverOutcome) error {
	s := x.s
	switch {
	case x.Method == rules.Unchanged:
		return nil
	case x.Method == rules.Handover && x.Old == s.Host:
		s.Inform("%s: %s is the last primary: no write is lost", s.Res, s.Host)
	case x.Method == rules.Handover:
		s.Inform("%s: %s answers: planned handover, no write is lost", s.Res, x.Old)
		if silent := slices.DeleteFunc(slices.Clone(f.silent), func(m string) bool {
			return !status.IsMember(s.Tree, string(s.Res), m)
		}); len(silent) > 0 {
			s.Inform("%s: %s does not answer, which can delay the handover by %s", s.Res, rules.Words(silent), s.Window/2)
		}
	case slices.Contains(f.silent, x.Old):
		s.Inform("%s: %s does not answer: failing over to %s", s.Res, x.Old, s.Host)
	default:
		s.Inform("%s: failing over to %s without a handover", s.Res, s.Host)
	}
	if x.Method == rules.Promotion {
		warnServesDefect(s)
		for _, line := range x.Statement() {
			s.Inform("%s: %s", s.Res, line)
		}
		warnLack(s, x.Lacks, f.silent)
		now := s.Status()
		for _, m := range status.Members(s.Tree, string(s.Res)) {
			if m == x.Old && x.hasLog {
				s.Inform("%s: %s has stopped its device, and its whole durable log is here", s.Res, m)
			} else if now.TreeFault(m) != "" {
				s.Warn("%s: %s cannot write its tree, so it can have more writes than are known here", s.Res, m)
			}
		}
	}
	x.FlushBlocks = warnFlushWaits(s, s.Host, rules.AsPrimary(s.Tree, s.Res, s.Host))
	return nil
}

// orderClaim is a step of its own, so that marsd claims the role records of all resources in parallel.
func orderClaim(_ context.Context, x *FailoverOutcome) error {
	if x.Method != rules.Promotion {
		return nil
	}
	if x.Old == x.s.Host { // it goes on with its own branch of a split brain
		if err := endStartWait(x.s, x.Old); err != nil {
			return err
		}
	}
	return x.claim.order(x.s)
}

// order designates the host for a forced failover, and accepts its loss.
func (f *failoverRun) order(ctx context.Context, x *FailoverOutcome) error {
	if x.Method != rules.Promotion {
		return nil
	}
	record, err := x.claim.await(ctx, x.s)
	if err != nil {
		return err
	}
	if !x.s.DryRun && x.WithdrawBound(record) {
		x.s.Warn("%s: %s was not promoted as a standby, so no RPO limit applies, and the loss can include flushed writes", x.Res, x.s.Host)
	}
	f.resumed = nil
	t, s := x.s.Tree.Snapshot(), x.s
	batch := rules.PlanResume(t, s.Res, s.Host)
	if f.AdmitClients {
		batch = append(batch, admitClients(s.Res))
	}
	return s.Apply(append(batch, rules.PlanPromotion(t, s.Res, s.Host, x.Failover)...))
}

// finish waits for the device of a forced failover, or makes a handover.
func (f *failoverRun) finish(ctx context.Context, x *FailoverOutcome) (err error) {
	s := unforced(x.s)
	switch x.Method {
	case rules.Unchanged:
		if !s.DryRun && !s.NoWait {
			err = whileDesignated(s).WhileSwitched(true, schema.Attach).AwaitLinks(ctx, "the device is present", serves(s))
		}
		if err == nil && f.AdmitClients {
			err = AdmitClients(ctx, s)
		}
		if err == nil {
			s.Inform("%s is primary of %s already", s.Host, s.Res)
		}
	case rules.Handover:
		err = takeRole(ctx, watching(s, []string{x.Old}, ""), true, true)
		if err != nil && ctx.Err() == nil && cannotHandOver(s, x.Old) && !slices.Contains(x.absent, x.Old) {
			err = errReplan
		} else if x.Old != s.Host {
			err = ForgetHome(s, err)
		}
	default:
		err = finishFailover(ctx, s, x)
	}
	x.ended = err == nil
	awaited := !s.DryRun && !s.NoWait
	x.Done = x.ended && (x.Method == rules.Unchanged || awaited)
	return err
}

// maxReplayStop is how long a forced failover waits while replay is stalled by an error: marsd fetches a damaged log
// again.
const maxReplayStop = 20 * time.Second

func finishFailover(ctx context.Context, s *control.Session, x *FailoverOutcome) error {
	hint := fmt.Sprintf("%s stays designated. Run marsadm failover %s on another member; "+
		"or, to go on with the logs that are here: %s", s.Host, s.Res, rules.ForceHint(s.Res))
	running := s.Env.Clock()
	waiting := s.Watching(func() error {
		if why := rules.ReplayError(s.Tree, s.Res, s.Host); why == "" {
			running = s.Env.Clock()
		} else if s.Env.Clock().Sub(running) > maxReplayStop {
			return refusal.WouldLoseData.New(hint, "replay has stopped on %s before %s: %s", s.Host, x.End, why)
		}
		return nil
	})
	if err := awaitPrimary(ctx, waiting); err != nil {
		return withHint(err, hint)
	}
	awaitRecord(ctx, s, x)
	replacesOther := x.Old != "" && x.Old != s.Host
	mayHaveLost := x.Lost > 0 || x.Unlogged || len(x.Unknown) > 0
	if !s.NoWait && replacesOther && mayHaveLost {
		s.Done("%s: if %s comes back with writes that %s lacks, marsadm why %s reports a split brain and tells how to resolve it",
			s.Res, x.Old, s.Host, s.Res)
	}
	if x.FlushBlocks && service.Follows(s.Tree, s.Res) {
		// Its mount waits for a FLUSH, and only the next command of the administrator can end that.
		s.Warn("the service of %s waits on %s until a FLUSH is answered; marsadm status shows when it runs", s.Res, s.Host)
		return nil
	}
	return startServices(ctx, s)
}

// recordTimeout is how long a failover waits for its record.
const recordTimeout = 10 * time.Second

// awaitRecord waits until marsd has stored the record of a forced failover, from which even its next start can make the
// event. A failover does not fail for its record.
func awaitRecord(ctx context.Context, s *control.Session, x *FailoverOutcome) {
	continuesOwnLog := x.End.Log.Host == s.Host || x.End.Log.IsZero()
	if s.NoWait || s.DryRun || continuesOwnLog || !buildtag.AllHave(s.Tree, buildtag.Level08, s.Host) {
		return
	}
	ctx, cancel := s.Within(ctx, recordTimeout)
	defer cancel()
	isStored := func(t *symlinktree.Snapshot) (bool, string) {
		record := schema.LastFailover.Of(s.Res, s.Host).Get(t)
		log, err := logfile.ParseName(record.Log)
		return err == nil && log.Seq > x.End.Log.Seq, "marsd has not stored it"
	}
	dirs := []string{schema.StatusDir.Of(s.Res, s.Host).Path}
	if err := s.Await(ctx, s.Where(), "the failover is recorded", dirs, isStored); err != nil {
		s.Warn("%s: the failover is not recorded yet, so marsadm events and marsadm report can lack it", s.Res)
	}
}

// checkDesignations returns an error if another command has moved one resource while this one has moved the next.
func (f *failoverRun) checkDesignations() error {
	var errs []error
	for i := range f.list {
		if x := &f.list[i]; x.Done && len(f.list) > 1 {
			_, err := x.s.Tree.Rescan(x.Res.Dir())
			if err == nil {
				err = rules.CheckDesignated(x.s.Tree, x.Res, x.s.Host)
			}
			x.Done, errs = err == nil, append(errs, x.s.Named(err))
		}
	}
	return refusal.Join(errs)
}

// warnSeparate warns if several resources have failed over by force: each has lost a different interval of writes.
func (f *failoverRun) warnSeparate() {
	names := lists.Map(f.list, func(x FailoverOutcome) string { return string(x.Res) })
	if len(names) > 1 && slices.ContainsFunc(f.list, func(x FailoverOutcome) bool { return x.Method == rules.Promotion }) {
		f.s.Warn("%s", rules.SeparateOrders(names))
	}
}

// warnPartial warns after an error if the host is designated for some of the resources only.
func (f *failoverRun) warnPartial() {
	var here, elsewhere []string
	for _, x := range f.list {
		if schema.Primary.Of(x.Res).Get(f.s.Tree) == f.s.Host {
			here = append(here, string(x.Res))
		} else {
			elsewhere = append(elsewhere, string(x.Res))
		}
	}
	if len(here) > 0 && len(elsewhere) > 0 {
		f.s.Warn("%s has the primary role of %s, but not of %s; repeating the command moves the rest",
			f.s.Host, rules.Words(here), rules.Words(elsewhere))
	}
}

// checkFailover refuses wrong arguments, and resources of which the host is no member.
func checkFailover(s *control.Session, resources []string, o FailoverOptions) error {
	if len(resources) == 0 {
		return refusal.Usage("failover needs a resource")
	}
	if err := o.check(s); err != nil {
		return err
	}
	return refusal.Join(lists.Map(resources, func(res string) error {
		_, err := s.For(res).Admit(rules.Access{})
		return s.For(res).Named(err)
	}))
}

func (o FailoverOptions) check(s *control.Session) error {
	if o.MaxLoss != nil && *o.MaxLoss < 0 {
		return refusal.Usage("%s: MaxLoss is negative", s.Command)
	}
	return nil
}
