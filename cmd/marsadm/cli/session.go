package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cmd/marsadm/macro"
	"mars/internal/format/input"
	"mars/internal/sys/linux"
	"mars/symlinktree"
)

// session holds what one run of a command needs: its options, its tree and its output streams.
type session struct {
	*control.Session
	env            Env
	opt            *options
	out, err       *lineWriter
	result         *jsonOutput   // nil without --json
	volume         string        // NAME of the word RES.NAME
	ofAll          bool          // the word RES is all
	followInterval time.Duration // --watch of a command that starts a copy: how often to print its progress, until it is complete
}

// newSession returns a session without a tree.
func newSession(command string, env Env, opt *options, out, errOut *lineWriter) *session {
	s := &session{env: env, opt: opt, out: out, err: errOut}
	s.Session = control.New(command, opt.common(), env.Env, s)
	s.Units = localUnits{s}
	return s
}

// call returns the function of a verb whose operation has no arguments.
func call(op func(context.Context, *control.Session) error) func(context.Context, *job) error {
	return func(ctx context.Context, j *job) error { return op(ctx, j.Session) }
}

func (s *session) print(format string, args ...any) { s.out.write(fmt.Sprintf(format, args...)) }

// open opens the tree for a verb. Beside an incompatible marsd, it refuses a verb that changes something.
func (s *session) open(v *verb) error {
	err := s.Open(v.access())
	if s.Tree != nil && s.HostNamed && s.Host != s.Node && !v.readOnly && rules.CheckHost(s.Tree, s.Host, s.Force) == nil {
		s.err.write(fmt.Sprintf("ATTENTION: acting on behalf of host '%s'\n", s.Host))
	}
	if err != nil || s.Tree == nil {
		return err
	}
	err = s.CheckLocalRelease()
	if err != nil && !v.changes() {
		s.Warn("%v, so this node refuses all changes", err)
		return nil
	}
	return err
}

// job is the part of a session that works on one resource, so that several resources can run in parallel.
type job struct {
	*session
	args []string
}

// job returns a copy of the session that works on one resource.
func (s *session) job(res string, args []string) *job {
	sub := *s
	sub.Session = s.For(res)
	sub.Observer, sub.Units = &sub, localUnits{&sub}
	return &job{&sub, args}
}

func (j *job) snap() *symlinktree.Snapshot { return j.Tree.Snapshot() }

// context returns the Context in which the views of a resource are computed.
func (s *session) context(res string) *macro.Context {
	c := s.For(res).Status().InForce()
	return &macro.Context{Context: *c, Timeout: s.Timeout, Warn: func(line string) { s.Warn("%s", line) }}
}

// resources expands the RES word of a command: a name, a comma list, or all.
func (s *session) resources(ctx context.Context, v *verb, word string) ([]string, error) {
	if word == "all" {
		if v.all != nil {
			if list := v.all(s.Session); len(list) > 0 {
				return list, nil
			}
		}
		list := s.AllResources(v.access())
		if len(list) == 0 {
			s.Warn("resource qualifier 'all' does not match any resource or guest names")
		}
		return list, nil
	}
	names := input.List(word)
	if v.single && len(names) > 1 {
		return nil, v.refuseSeveral()
	}
	return s.Resources(ctx, v.access(), names)
}

// refuseSeveral returns the error of a command for one resource whose word RES is a list, or all.
func (v *verb) refuseSeveral() error {
	return &refusal.UsageError{Reason: v.name + " works on one resource at a time", Hint: v.whySingle}
}

// listOf returns the resources that the optional RES word names, nil for all.
func listOf(args []string) []string {
	if len(args) == 0 || args[0] == "all" {
		return nil
	}
	return input.List(args[0])
}

// each runs the verb on every resource: one after the other, or several at once with --parallel. After a failure it continues with the
// other resources.
func (s *session) each(ctx context.Context, v *verb, list, args []string) error {
	hooks := func(pointInTime string) error {
		if v.readOnly || len(list) < 2 {
			return nil
		}
		return s.Named(s.runHooks(ctx, pointInTime, strings.Join(list, ","), args))
	}
	if err := hooks("all-pre"); err != nil {
		return err
	}
	if err := refusal.Join(s.runEach(ctx, v, list, args)); err != nil {
		return err
	}
	return hooks("all-post")
}

// runEach runs the verb on each resource, and returns their errors in the order of list.
func (s *session) runEach(ctx context.Context, v *verb, list, args []string) []error {
	errs := make([]error, len(list))
	workers := optParallel.of(s)
	if workers < 0 || workers > len(list) {
		workers = len(list)
	}
	for _, res := range list {
		s.record(func(d *resultDocument) { d.of(res) }) // in this order, also with --parallel
	}
	run := func(i int) {
		j := s.job(list[i], args)
		switch {
		case s.opt.json && v.json: // its keys name the resource
		case workers > 1:
			prefix := "CHILD " + list[i] + ": "
			j.out, j.err = s.out.prefixed(prefix), s.err.prefixed(prefix)
		case len(list) > 1:
			s.print("%s", s.context(list[i]).ResourceHeading())
		}
		errs[i] = j.recorded(v, func() error { return j.run(ctx, v) })
	}
	if workers <= 1 {
		for i := range list {
			if ctx.Err() != nil {
				errs[i] = refusal.Named(context.Cause(ctx), s.Command, list[i], s.Host)
				continue
			}
			run(i)
		}
	} else {
		var wg sync.WaitGroup
		next := make(chan int)
		for range workers {
			wg.Go(func() {
				for i := range next {
					run(i)
				}
			})
		}
		for i := range list {
			next <- i
		}
		close(next)
		wg.Wait()
	}
	return errs
}

// run runs the verb on one resource, after the checks that all verbs have in common.
func (j *job) run(ctx context.Context, v *verb) error {
	unlimited := ctx
	if !v.unlimited {
		var cancel context.CancelFunc
		ctx, cancel = j.deadline(ctx)
		defer cancel()
	}
	if proceed, err := j.Admit(v.access()); !proceed {
		return j.named(err)
	}
	if !v.newResource && !v.explains {
		c := j.context(string(j.Res))
		for _, line := range c.SplitLines(rules.OpenSplit(c.Tree, j.Res)) {
			j.Warn("%s", line)
		}
	}
	j.warnOfCommandAsName(v.undo)
	err := j.runWithHooks(ctx, v)
	if err == nil && j.followInterval > 0 && !j.DryRun {
		err = j.followCopy(unlimited)
	}
	return j.named(err)
}

// runWithHooks runs the verb between the hooks of the administrator.
func (j *job) runWithHooks(ctx context.Context, v *verb) error {
	if v.readOnly {
		return v.each(ctx, j)
	}
	if err := j.runHooks(ctx, "pre", string(j.Res), j.args); err != nil {
		return err
	}
	if err := j.operate(ctx, func() error { return v.each(ctx, j) }); err != nil {
		return err
	}
	return j.runHooks(ctx, "post", string(j.Res), j.args)
}

// operate runs an action that changes something, unless the command was interrupted. The action fails if it could not
// read a link, because that has counted as missing.
func (s *session) operate(ctx context.Context, action func() error) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	err := action()
	if s.Tree == nil {
		return err
	}
	return cmp.Or(s.Tree.Err(), err)
}

// deadline returns a context with the time of one command on one resource. Waits check the time themselves; the context
// expires slightly later, for calls that block.
func (s *session) deadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.opt.watch > 0 {
		return context.WithCancel(ctx) // --watch ends by a signal
	}
	return s.Within(ctx, s.Timeout)
}

// liftTimeout removes the default time limit, for a command whose time depends on the size of a disk.
func (s *session) liftTimeout() {
	if !optTimeout.given(s) {
		s.Timeout = control.NoTimeout
	}
}

// Env is the environment of marsadm. In the zero value it is that of this process and machine; tests and the demo replace parts of it.
type Env struct {
	control.Env
	// Stdin is read with --singlestep, and after a question.
	Stdin io.Reader
	// Person is set if a person has typed the command, sees its output, and can answer on Stdin.
	Person bool
	// Terminal is set if the error output is a terminal, so that progress can be shown on it.
	Terminal bool
	// OutTerminal is set if the standard output is a terminal, so that views can have colours.
	OutTerminal bool
}

// ProcessEnv returns the environment of a command that uses the standard streams of this process.
func ProcessEnv() Env {
	isTerminal := func(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }
	env := Env{Terminal: isTerminal(os.Stderr), OutTerminal: isTerminal(os.Stdout)}
	env.Person = isTerminal(os.Stdin) && env.Terminal && env.OutTerminal && linux.TypedByPerson()
	return env
}

func (e Env) withDefaults() Env {
	e.Env = e.WithDefaults()
	if e.Stdin == nil {
		e.Stdin = os.Stdin
	}
	return e
}
