package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// The code in node*.go has the commands for a node or a site: failover --from, drain and failback.
//
// # Guarantees
//
//   - A command asks the cluster once, plans all resources, and then runs the operation for one resource on behalf of
//     each new primary. So it works on any node, and no request for a promotion outlives it.
//   - A resource that fails does not stop the others. The plan follows from the tree, so a repetition does the rest.

const (
	maxParallel = 32 // resources at a time
	// stepsPerPoll resources together read the tree as often as a command for one resource.
	stepsPerPoll = 3
)

// NodeOptions are the options of the commands.
type NodeOptions struct {
	FailoverOptions
	Live     bool
	MaxPause time.Duration
}

// NodeRow is a step with its result.
type NodeRow struct {
	rules.NodeStep
	Done bool // the primary role has moved, and the replicas have rejoined
}

// NodeRun holds the state of one command across its resources, whose steps run in parallel.
type NodeRun struct {
	rules.NodeInput
	Rows []NodeRow

	s       *control.Session
	title   string // the command with its nodes, for errors
	options NodeOptions
	turns   chan struct{} // has an element for each step that works
}

// BeginNodeRun returns a command for a list of nodes; see rules.Nodes. title begins the errors of its resources.
func BeginNodeRun(ctx context.Context, s *control.Session, title, nodes string, o NodeOptions) (*NodeRun, error) {
	if err := o.check(s); err != nil {
		return nil, err
	}
	if s.Host != s.Node || s.NoWait {
		return nil, refusal.Usage("%s chooses the new primaries and waits for them, so it takes neither --host nor --no-wait", s.Command)
	}
	if trust.IsBackup(s.Tree, s.Node) {
		return nil, refusal.New("run it on another node", "%s is a backup node, and other nodes accept no commands from it", s.Node)
	}
	list, err := rules.Nodes(s.Tree, nodes)
	if err != nil {
		return nil, err
	}
	return &NodeRun{NodeInput: rules.NodeInput{Nodes: list, Force: s.Force, MaxLoss: o.MaxLoss}, s: s, title: title, options: o}, s.NeedDaemon(ctx)
}

// ask gets the latest links of all nodes. The primaries of the given resources get the time for a restart.
func (r *NodeRun) ask(ctx context.Context, resources []string) (err error) {
	r.Silent, err = FindSilent(ctx, r.s, rules.PeersOf(r.s.Tree, "", r.s.Node), "", resources)
	return err
}

// action carries out a step in a session for its resource and its new primary.
type action func(context.Context, *control.Session, *rules.NodeStep) error

// run carries out the steps that are not refused. Only this goroutine sends messages to the observer.
func (r *NodeRun) run(ctx context.Context, steps []rules.NodeStep, do action) {
	r.Rows = lists.Map(steps, func(step rules.NodeStep) NodeRow { return NodeRow{NodeStep: step} })
	r.turns = make(chan struct{}, maxParallel)
	ended := make(chan *notes)
	for i := range r.Rows {
		go func() {
			n := &notes{Observer: r.s.Observer}
			r.turns <- struct{}{}
			if row := &r.Rows[i]; row.Err == nil {
				row.Err = r.runStep(ctx, n, &row.NodeStep, do)
				row.Done = row.Err == nil && !r.s.DryRun
				row.Err = cmp.Or(row.Err, row.Skipped)
			}
			<-r.turns
			ended <- n
		}()
	}
	update, done := r.s.Observer.Wait(r.s, "all resources are done")
	defer done()
	for left := len(steps); left > 0; {
		update(fmt.Sprintf("%d of %d are left", left, len(steps)))
		select {
		case n := <-ended:
			left--
			for _, send := range n.held {
				send()
			}
		case <-time.After(time.Second):
		}
	}
}

func (r *NodeRun) runStep(ctx context.Context, n *notes, step *rules.NodeStep, do action) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	s, err := r.s.For(string(step.Res)).Quietly().Fork()
	if err != nil {
		return err
	}
	s.Observer, s.Force = n, step.Forced
	s.Env.Poll *= time.Duration(1 + min(len(r.Rows), maxParallel)/stepsPerPoll)
	if s.DryRun {
		s.ChangeSet = nil // the rows tell the effects
	}
	if step.Target != "" {
		s = s.On(step.Target)
	}
	return do(ctx, s, step)
}

// yielding returns a copy of the session that gives the turn of its step away as soon as it has to wait. resume waits
// for a new turn.
func (r *NodeRun) yielding(s *control.Session) (_ *control.Session, resume func()) {
	yielded := false
	s = s.Watching(func() error {
		if !yielded {
			yielded = true
			<-r.turns
		}
		return nil
	})
	s.Env.Poll *= time.Duration(1 + len(r.Rows)/maxParallel) // all steps can wait at once
	return s, func() {
		if yielded {
			r.turns <- struct{}{}
		}
	}
}

// whileHeard returns a copy of the session whose waits end when one of the nodes has failed.
func whileHeard(s *control.Session, nodes ...string) *control.Session {
	return s.Watching(func() error {
		for _, node := range nodes {
			failed := func() bool { return s.Contact(s.Tree.Snapshot(), node).Silence >= s.Window/2 }
			if !failed() {
				continue
			}
			if _, err := s.Tree.Rescan(schema.HostStatusDir.Of(node).Path); err != nil {
				return err
			}
			if failed() {
				return refusal.New("marsadm status", "%s does not answer any more", node)
			}
		}
		return nil
	})
}

// end sorts the rows, and returns their errors together with those about the nodes.
func (r *NodeRun) end(errs ...error) error {
	errs = lists.Map(errs, r.s.Named)
	r.Rows = slices.DeleteFunc(r.Rows, NodeRow.IsEmpty)
	slices.SortFunc(r.Rows, func(a, b NodeRow) int { return status.NaturalCompare(string(a.Res), string(b.Res)) })
	for _, row := range r.Rows {
		err := refusal.Named(row.Err, r.s.Command, string(row.Res), row.Target)
		errs = append(errs, refusal.Titled(err, titleOf(r.title, row.NodeStep)))
	}
	if len(r.Rows) > 0 {
		r.s.ChangeSet.NoteChange()
		r.s.ChangeSet.NoteStatement()
	}
	return refusal.Join(errs)
}

// titleOf returns the beginning of an error of a step, such as "drain hosta: db to hostb".
func titleOf(command string, step rules.NodeStep) string {
	if step.Target == "" {
		return fmt.Sprintf("%s: %s", command, step.Res)
	}
	return fmt.Sprintf("%s: %s to %s", command, step.Res, step.Target)
}

// notes holds the messages of a step back until it has ended. Its row replaces those about the result.
type notes struct {
	control.Observer
	held []func()
}

func (n *notes) Notify(s *control.Session, kind control.Kind, text string) {
	if kind == control.Info || kind == control.Planned {
		kind = control.Detail
	}
	n.held = append(n.held, func() { n.Observer.Notify(s, kind, text) })
}

func (*notes) Wait(*control.Session, string) (update func(string), done func()) {
	return func(string) {}, func() {}
}
