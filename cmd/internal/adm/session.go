package adm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"mars/cluster/status"
	"mars/cmd/internal/macro"
	"mars/internal/machine"
	"mars/symlinktree"
)

// session is the run of one command.
type session struct {
	env            Env
	opt            *options
	command        string
	begin          time.Time // of the command
	node           string    // the machine this runs on
	host           string    // the host that the command is about: node unless --host
	out, err       *lineWriter
	tree           *symlinktree.Tree
	currentRes     string        // resource on which the command works at present
	followInterval time.Duration // --watch of a command that starts a copy: how often to print its progress, until it is complete
}

func (s *session) print(format string, args ...any) { s.out.write(fmt.Sprintf(format, args...)) }

// done prints the result of a command, except in a dry run.
func (s *session) done(format string, args ...any) {
	if !s.opt.dryRun {
		s.print(format, args...)
	}
}

func (s *session) warn(format string, args ...any) {
	s.err.write("WARNING: " + fmt.Sprintf(format, args...) + "\n")
}

// detail prints a line that only --verbose shows.
func (s *session) detail(format string, args ...any) {
	if s.opt.verbose > 0 {
		s.err.write(fmt.Sprintf(format, args...) + "\n")
	}
}

func (s *session) forced() bool { return s.opt.force > 0 }

// rootDir returns the root of the tree, and whether it is the default one.
func rootDir(env Env, opt *options) (dir string, isDefault bool) {
	switch dir := env.Getenv("MARS_ROOT"); {
	case opt.root != "":
		return opt.root, false
	case dir != "":
		return dir, false
	}
	return defaultRoot, true
}

// open opens the tree for a verb.
func (s *session) open(v *verb) error {
	root, isDefault := rootDir(s.env, s.opt)
	var err error
	if s.node, err = nodeName(s.env, s.opt.node); err != nil {
		return err
	}
	if err := symlinktree.ValidName(s.node); err != nil {
		return refuse("give the node another name with --node or MARS_NODE", "this node cannot take part: %v", err)
	}
	if err := checkRoot(s.env, root, isDefault, v.mounted); err != nil {
		return err
	}
	if isDefault && !v.readOnly && !s.opt.dryRun && !isRoot() {
		return refuse("", "only root may change %s", root)
	}
	s.tree, err = symlinktree.Open(root, symlinktree.Options{
		FS: s.env.FS, Node: s.node, Clock: symlinktree.NewClock(s.env.Now), Lazy: true, ReadOnly: v.readOnly || s.opt.dryRun,
	})
	if err != nil {
		return err
	}
	return s.checkIdentity(v)
}

// checkIdentity sets the host that the command is about. It returns an error if the verb needs a cluster and there is none.
func (s *session) checkIdentity(v *verb) error {
	s.host = s.node
	if s.opt.host != "" {
		if err := symlinktree.ValidName(s.opt.host); err != nil {
			return usage("--host=%s: %v", s.opt.host, err)
		}
		if _, ok := s.tree.Get(symlinktree.IPPath(s.opt.host)); !ok && !s.forced() {
			return refuse("hosts of this cluster: "+words(symlinktree.Hosts(s.tree)), "--host=%s: no such host in the cluster", s.opt.host)
		}
		if s.host = s.opt.host; s.host != s.node && !v.readOnly {
			s.err.write(fmt.Sprintf("ATTENTION: acting on behalf of host '%s'\n", s.host))
		}
	}
	if v.noCluster || v.readOnly {
		return nil
	}
	switch uuid, ok := s.tree.Get(symlinktree.UUIDPath); {
	case !ok:
		return refuse("marsadm create-cluster makes a new one, marsadm join-cluster PEER joins one", "%s belongs to no cluster yet", s.node)
	case uuid == symlinktree.AnyUUID && !v.joining:
		return refuse("start marsd and let it reach the peer; marsadm wait-cluster tells when it has", "%s has not finished joining its cluster", s.node)
	}
	return nil
}

func words(list []string) string {
	if len(list) == 0 {
		return "(none)"
	}
	return strings.Join(list, " ")
}

// job is the run of a command on one resource.
type job struct {
	*session
	r    symlinktree.Resource
	args []string
}

func (j *job) snap() *symlinktree.Snapshot { return j.tree.Snapshot() }

// context returns the Context in which the views of a resource are computed.
func (s *session) context(res string) *macro.Context {
	real := s.env.Now()
	return &macro.Context{
		Context: status.Context{
			Tree: s.tree.Snapshot(), Node: s.node, Host: s.host, Res: res, Root: s.tree.Root(), Daemon: machine.Daemon(s.tree.Root()),
			Now: s.tree.Clock().Now(), Real: real,
			Window: s.opt.window, Stuck: s.opt.stuck, Threshold: s.opt.threshold, Limits: &s.opt.check,
			FreeSpace:   func() (free, total int64, err error) { return s.env.FS.FreeSpace(s.tree.Root()) },
			Logs:        s.logs().Once(),
			Written:     s.logs().Written,
			DiskPresent: s.env.DiskPresent,
			Mounts:      s.env.Mounts,
			Resolve:     s.env.Resolve,
		},
		Timeout: s.opt.timeout,
		Warn:    func(line string) { s.warn("%s", line) },
	}
}

// logs reads the logfiles on this node.
func (s *session) logs() machine.Logs {
	return machine.Logs{FS: s.env.FS, Root: s.tree.Root(), Node: s.node, Failed: func(res string, err error) { s.detail("list logfiles of %s: %v", res, err) }}
}

// resources expands the RES word of a command: a name, a comma list, or all.
func (s *session) resources(ctx context.Context, v *verb, word string) ([]string, error) {
	if word == "all" {
		list := slices.DeleteFunc(status.ResourcesOf(s.tree, s.host), func(r string) bool { return onlyGuest(s.tree, symlinktree.Resource(r), s.host, v) })
		if len(list) == 0 {
			s.warn("resource qualifier 'all' does not match any resource or guest names")
		}
		return list, nil
	}
	var out []string
	for _, name := range strings.Split(word, ",") {
		if err := symlinktree.ValidName(name); err != nil {
			return nil, usage("resource %q: %v", name, err)
		}
		for _, have := range out {
			if have == name {
				return nil, usage("resource %q is named twice", name)
			}
		}
		out = append(out, name)
	}
	if v.single && len(out) > 1 {
		return nil, usage("%s works on one resource at a time", v.name)
	}
	if !v.newResource {
		if !s.opt.noWait && slices.ContainsFunc(out, func(name string) bool { return !s.exists(name) }) {
			s.fetchNews(ctx, out)
		}
		for _, name := range out {
			if !s.exists(name) && !(v.ends && s.resourceDeleted(name)) {
				return nil, named(refuse(s.unknownHint(), "no such resource"), s.command, name, s.host)
			}
		}
	}
	slices.SortFunc(out, status.NaturalCompare)
	return out, nil
}

// unknownHint returns the hint for a resource that is not known here.
func (s *session) unknownHint() string {
	if uuid, ok := s.tree.Get(symlinktree.UUIDPath); !ok || uuid == symlinktree.AnyUUID {
		return fmt.Sprintf("%s is in no cluster yet: marsadm join-cluster PEER", s.node)
	}
	return "resources known here: " + words(s.known()) + "; marsadm wait-cluster fetches the latest news"
}

// fetchNews waits until the peers have exchanged their links with this node: a resource that is not known here may be new. Without marsd,
// and in a dry run, it does nothing.
func (s *session) fetchNews(ctx context.Context, resources []string) {
	if s.opt.dryRun || !s.daemonRuns() && !s.daemonLocks() {
		return
	}
	ctx, cancel := s.within(ctx, min(firstNewsTimeout, s.opt.timeout))
	defer cancel()
	if err := s.findResources(ctx, resources); err != nil {
		s.detail("latest news of the cluster: %v", err)
	}
}

// findResources is waitCluster for resources that may be unknown here. While one is unknown, it also gives peers that seem to be down
// time to answer: a peer that has just been started again counts as stopped until marsd has reached it.
func (s *session) findResources(ctx context.Context, resources []string) error {
	for end := s.env.Clock().Add(returnGrace); ; {
		dead, err := s.waitCluster(ctx, "", exchangeTrees)
		known := !slices.ContainsFunc(resources, func(r string) bool { return !has(s.tree, symlinktree.Resource(r).SizePath()) })
		if err != nil || known || len(dead) == 0 || s.opt.dryRun || s.env.Clock().After(end) {
			return err
		}
		if err := pause(ctx, 5*s.env.Poll); err != nil {
			return err
		}
	}
}

// returnGrace is how long findResources waits for peers that seem to be down.
const returnGrace = 3 * time.Second

// known returns the resources of the cluster that have more links than the one of the highest log number.
func (s *session) known() []string {
	var out []string
	for _, r := range status.Resources(s.tree) {
		if s.exists(r) {
			out = append(out, r)
		}
	}
	return out
}

func (s *session) exists(res string) bool {
	r := symlinktree.Resource(res)
	for _, e := range s.tree.List(r.Dir()) {
		if e.Path != r.MaxNrPath() {
			return true
		}
	}
	return false
}

// each runs the verb on every resource: one after the other, or several at once with --parallel. After a failure it continues with the
// other resources.
func (s *session) each(ctx context.Context, v *verb, list, args []string) error {
	if !v.readOnly && len(list) > 1 {
		if err := s.runHooks(ctx, "all-pre", strings.Join(list, ","), args); err != nil {
			return named(err, s.command, "", s.host)
		}
	}
	errs := s.runEach(ctx, v, list, args)
	var all failures
	for _, err := range errs {
		if err != nil {
			all = append(all, err)
		}
	}
	if !v.readOnly && len(list) > 1 && len(all) == 0 {
		return named(s.runHooks(ctx, "all-post", strings.Join(list, ","), args), s.command, "", s.host)
	}
	switch {
	case len(all) == 0:
		return nil
	case len(list) == 1:
		return all[0]
	}
	return all
}

// runEach runs the verb on each resource, and returns their errors in the order of list.
func (s *session) runEach(ctx context.Context, v *verb, list, args []string) []error {
	errs := make([]error, len(list))
	workers := s.opt.parallel
	if workers < 0 || workers > len(list) {
		workers = len(list)
	}
	run := func(i int) {
		sub := *s
		switch {
		case workers > 1:
			prefix := "CHILD " + list[i] + ": "
			sub.out, sub.err = s.out.prefixed(prefix), s.err.prefixed(prefix)
		case len(list) > 1:
			s.print("%s", s.context(list[i]).ResourceHeading())
		}
		errs[i] = sub.runOne(ctx, v, list[i], args)
	}
	if workers <= 1 {
		for i := range list {
			if ctx.Err() != nil {
				errs[i] = named(context.Cause(ctx), s.command, list[i], s.host)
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

// runOne runs the verb on one resource, after the checks that all verbs have in common.
func (s *session) runOne(ctx context.Context, v *verb, res string, args []string) error {
	unlimited := ctx
	if !v.unlimited {
		var cancel context.CancelFunc
		ctx, cancel = s.deadline(ctx)
		defer cancel()
	}
	s.currentRes = res
	j := &job{session: s, r: symlinktree.Resource(res), args: args}
	if how := j.alreadyEnded(); v.ends && how != "" {
		s.done("%s\n", how)
		return nil
	}
	err := checkMember(s.tree.Snapshot(), j.r, s.host, v, s.forced())
	if err == nil {
		c := s.context(res)
		for _, line := range c.SplitLines(status.DetectSplit(c.Tree, res)) {
			if !v.newResource && !v.explains {
				s.warn("%s", line)
			}
		}
		err = j.runWithHooks(ctx, v)
	}
	if err == nil && s.followInterval > 0 && !s.opt.dryRun {
		err = j.followCopy(unlimited)
	}
	return named(err, s.command, res, s.host)
}

// runWithHooks runs the verb between the hooks of the administrator.
func (j *job) runWithHooks(ctx context.Context, v *verb) error {
	if v.readOnly {
		return v.each(ctx, j)
	}
	if err := j.runHooks(ctx, "pre", string(j.r), j.args); err != nil {
		return err
	}
	if err := v.each(ctx, j); err != nil {
		return err
	}
	return j.runHooks(ctx, "post", string(j.r), j.args)
}

// checkMember refuses a command on a resource if host is no member, or if its disk has become too small.
func checkMember(t status.Tree, r symlinktree.Resource, host string, v *verb, force bool) error {
	if onlyGuest(t, r, host, v) && !(force && v.name == "leave-resource") {
		return refuse(fmt.Sprintf("marsadm join-resource %s DISK makes it a member, marsadm deactivate-guest %s ends this", r, r), "%s is only a guest of it", host)
	}
	if v.anyResource || v.newResource || force && (v.name == "leave-resource" || hasLinksOf(t, r, host)) {
		return nil
	}
	_, data := t.Get(r.DataPath(host))
	_, device := t.Get(r.DevicePath(host))
	if !data && !device {
		return refuse("members: "+words(status.Members(t, string(r)))+fmt.Sprintf("; marsadm join-resource %s DISK makes this host one", r),
			"%s is not a member of it", host)
	}
	act, _ := t.Get(r.ActSizePath(host))
	size, _ := t.Get(r.SizePath())
	if have, want := macro.Number(act), macro.Number(size); act != "" && have < want {
		disk, _ := t.Get(r.DataPath(host))
		return refuse("enlarge the disk", "its disk %s has %d bytes, fewer than the resource's %d", disk, have, want)
	}
	return nil
}

// onlyGuest reports whether the verb needs a member and host is only a guest.
func onlyGuest(t status.Tree, r symlinktree.Resource, host string, v *verb) bool {
	return !v.anyResource && !v.newResource && !v.readOnly && !v.guests && has(t, r.DevicePath(host)) && !has(t, r.DataPath(host))
}

// hasLinksOf reports whether a resource has links of host. Only then --force can mean that host.
func hasLinksOf(t status.Tree, r symlinktree.Resource, host string) bool {
	return slices.Contains(status.Peers(t, string(r)), host) || len(t.List(r.TodoDir(host))) > 0 || len(t.List(r.ActualDir(host))) > 0
}

// errDeadline is the cause of a context that has reached --timeout.
var errDeadline = errors.New("timeout")

// deadline returns a context with the time of one command on one resource. Waits check the time themselves; the context ends a moment
// later, for calls that block.
func (s *session) deadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.opt.watch > 0 {
		return context.WithCancel(ctx) // --watch ends by a signal
	}
	return s.within(ctx, s.opt.timeout)
}

// within returns a context that ends after d, or with ctx if that is earlier.
func (s *session) within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	now := s.env.Clock()
	b := budget{now.Add(d), d}
	if old, ok := ctx.Value(deadlineKey{}).(budget); ok && old.end.Before(b.end) {
		b = old
	}
	ctx = context.WithValue(ctx, deadlineKey{}, b)
	return context.WithTimeoutCause(ctx, b.end.Sub(now)+s.env.BlockGrace, errDeadline)
}

// budget is the time that a command has.
type budget struct {
	end    time.Time
	length time.Duration
}

type deadlineKey struct{}
