// Package setup turns a machine with the installed package into a node of a cluster. It is a list of steps that each
// inspect the machine, describe what is missing, and act. It stores no progress, so a repetition does what is left.
//
// # Guarantees
//
//   - It inspects all steps and shows its plan before the first change.
//   - It formats only a volume that it has marked at its creation, and mounts over no foreign file.
//   - It only appends to /etc/fstab and to the settings of marsd. It makes the latter private before it adds a URL.
//   - An invitation has no restore key. Only a node with the cluster secret can read its writer keys, credentials and
//     URLs.
//
// # Non-guarantees
//
// It undoes nothing. It does not check UDP, nor whether peers reach the gossip port of this node.
package setup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
)

// Options describe the node. A node that has a pool needs neither Group nor Dir.
type Options struct {
	Group, Dir string // the place of the pool and of the file system for the root; Group can be GROUP/THINPOOL
	LogSize    int64  // of that file system, in bytes; 0: see rootSize
	Site       string // "": the name of the node
	Address    string // "": see findAddress

	AllowServices   []string // words for that setting of marsd
	Notify          []string // likewise
	NotifyHeartbeat string

	Archive ops.ArchiveTarget // its Name is [NAME=]ADDRESS; "": none
	Join    string            // an invitation; "": the node creates a cluster
	Invite  []string          // NODE or NODE=SITE
	Valid   time.Duration     // of the invitations
}

// step is one part of the setup.
type step struct {
	// inspect describes what act would do, in the imperative; "" if nothing is left. It changes nothing, and also works
	// before the earlier steps have acted. It can send warnings.
	inspect func(context.Context) (string, error)
	act     func(context.Context) error
}

// run is one setup.
type run struct {
	Options
	machine
	out *control.Session // of the command, without a tree
	s   *control.Session // of the present step

	root, node string
	settings   settings
	pool       conf.Pool
	volume     volume
	invitation *invitation // nil without Join
	targetName string      // "" without Archive
	target     archive.Named
	warned     []string
}

func (r *run) steps() []step {
	if r.onlyAddsSettings() {
		return []step{
			{r.inspectAllowance, r.addAllowance},
			{r.inspectReload, r.reloadDaemon},
			{r.inspectNotify, r.addNotify},
			{r.inspectNotifyReload, r.reloadForNotify},
		}
	}
	return []step{
		{inspect: r.checkClock},
		{inspect: r.checkDriver},
		{inspect: r.checkOwnPorts},
		{inspect: r.readArchive},
		{r.inspectVolume, r.makeVolume},
		{r.inspectFstab, r.addToFstab},
		{r.inspectMount, r.mountRoot},
		{r.inspectPool, r.addPool},
		{r.inspectAllowance, r.addAllowance},
		{r.inspectDaemon, r.startDaemon},
		{r.inspectCluster, r.enterCluster},
		{r.inspectOffer, r.awaitOffer},
		{r.inspectTargets, r.storeTargets},
		{r.inspectNotify, r.addNotify},
		{r.inspectNotifyReload, r.reloadForNotify},
		{r.inspectPeers, r.checkPeers},
		{r.inspectInvitations, r.invite},
	}
}

// Run sets up this machine. s has no tree.
func Run(ctx context.Context, s *control.Session, o Options) error {
	r, err := newRun(s, o, thisMachine())
	if err != nil {
		return err
	}
	return r.carryOut(ctx, r.steps())
}

func newRun(s *control.Session, o Options, m machine) (r *run, err error) {
	r = &run{Options: o, machine: m, out: s}
	if o.Join != "" {
		if r.invitation, err = parseInvitation(o.Join); err != nil {
			return nil, err
		}
	}
	if err := r.readSettings(); err != nil {
		return nil, err
	}
	if r.onlyAddsSettings() {
		return r, nil
	}
	return r, r.choosePool()
}

// carryOut shows the plan, and then inspects each step again before it acts, because a mount can reveal a cluster.
func (r *run) carryOut(ctx context.Context, steps []step) error {
	if err := r.showPlan(ctx, steps); err != nil || r.out.DryRun {
		return err
	}
	for _, st := range steps {
		if st.act == nil {
			continue
		}
		todo, err := r.inspect(ctx, st)
		if err == nil && todo != "" {
			err = r.act(ctx, st, todo)
		}
		if err != nil {
			return err
		}
	}
	if len(r.invitees()) == 0 {
		r.out.Done("%s is set up", r.node)
	}
	return nil
}

func (r *run) showPlan(ctx context.Context, steps []step) error {
	var plan []string
	for _, st := range steps {
		todo, err := r.inspect(ctx, st)
		if err != nil {
			return err
		}
		if todo != "" {
			plan = append(plan, todo)
		}
	}
	for i, todo := range plan {
		if r.out.DryRun {
			r.out.Plan("would %s", todo)
		} else {
			r.out.Inform("%d. %s", i+1, todo)
		}
	}
	if len(plan) == 0 || slices.Equal(plan, []string{peerCheck}) {
		return nil
	}
	if s := r.out; s.Prompt != nil && !s.Consents() && !s.DryRun && !s.Prompt("Set up "+r.node+" in this way?") {
		return refusal.New("answer yes to go on", "the plan was not confirmed")
	}
	r.out.NoteChange()
	return nil
}

func (r *run) inspect(ctx context.Context, st step) (string, error) {
	cancelled := context.Cause(ctx)
	openErr := r.open(rules.Access{ReadOnly: true})
	if err := cmp.Or(cancelled, openErr); err != nil {
		return "", err
	}
	return st.inspect(ctx)
}

func (r *run) act(ctx context.Context, st step, todo string) error {
	if err := r.open(rules.Access{NoCluster: true}); err != nil {
		return err
	}
	r.out.Detail("now: %s", todo)
	err := st.act(ctx)
	if err != nil && ctx.Err() == nil && refusal.Hint(refusal.Split(err)[0]) == "" {
		return refusal.CodeOf(err).New("repair that"+thenRepeat, "cannot %s: %v", todo, err)
	}
	return err
}

const thenRepeat = "; then repeat this command"

// open reads the tree again.
func (r *run) open(a rules.Access) error {
	o := r.out.Options
	o.Force, o.NoWait = false, false
	r.s = control.New(r.out.Command, o, r.out.Env, quiet{r.out.Observer})
	r.s.Record = r.out.Record
	return r.s.Open(a)
}

// quiet shows the results of operations only as details, because they advise the steps that setup takes itself.
type quiet struct{ control.Observer }

func (q quiet) Notify(s *control.Session, kind control.Kind, text string) {
	if kind == control.Info {
		kind = control.Detail
	}
	q.Observer.Notify(s, kind, text)
}

func (quiet) Wait(*control.Session, string) (func(string), func()) { return func(string) {}, func() {} }

// warn sends each warning once.
func (r *run) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.warned, text) {
		r.warned = append(r.warned, text)
		r.out.Warn("%s", text)
	}
}

// inCluster reports whether the node has created a cluster, or has the tree of the one that it joins.
func (r *run) inCluster() bool {
	return schema.UUID.Exists(r.s.Tree) && !rules.JoinPending(r.s.Tree)
}
