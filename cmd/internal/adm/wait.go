package adm

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/cmd/internal/macro"
	"mars/internal/machine"
	"mars/symlinktree"
)

// maxSilence is the silence of the own marsd that ends a wait. It is longer than status.FreshAge, because marsd can be slow during a
// wait.
const maxSilence = 15 * time.Second

// daemonRuns reports whether marsd runs on this node.
func (s *session) daemonRuns() bool {
	return s.contact(s.tree.Snapshot(), s.node).Within(status.FreshAge)
}

// hostRuns is daemonRuns for the host of the job, as far as is known here.
func (j *job) hostRuns() bool {
	return j.host == j.node && j.daemonRuns() || j.host != j.node && j.contact(j.snap(), j.host).Within(j.opt.window)
}

// needHost refuses to change what another host knows about its own disk while marsd does not run there: it would publish its old links at
// its start.
func (j *job) needHost() error {
	if j.host == j.node || j.opt.dryRun || j.hostRuns() {
		return nil
	}
	return refuse(fmt.Sprintf("start marsd on %s first, or run the command there", j.host),
		"marsd on %s does not run or cannot be reached, and would ignore this order when it is back", j.host)
}

// notRunning returns the error for a marsd that does not run, or does not answer.
func (s *session) notRunning() error {
	seen := "it was never seen"
	if k := s.contact(s.tree.Snapshot(), s.node); k.Heard {
		seen = fmt.Sprintf("last sign of life %s ago", k.Silence.Round(time.Second))
	}
	if why := status.MessageText(s.tree, symlinktree.ActualPath(s.node, "msg-err-secret")); why != "" {
		return refuse("mend that, then: systemctl start marsd", "marsd does not start on %s: %s", s.node, why)
	}
	if s.daemonLocks() {
		return refuse("marsd may still be reading its tree: try again, or see its log", "marsd runs on %s, but does not answer (%s)", s.node, seen)
	}
	return refuse(fmt.Sprintf("start it: marsd --root %s --node %s", s.tree.Root(), s.node), "marsd is not running on %s (%s)", s.node, seen)
}

// needDaemon returns an error if marsd does not run on this node. It waits for a marsd that is starting. In a dry run no
// marsd is needed.
func (s *session) needDaemon(ctx context.Context) error {
	if s.opt.dryRun {
		return nil
	}
	for !s.daemonRuns() {
		if _, err := s.tree.Rescan(symlinktree.ActualDir(s.node)); err != nil {
			return err
		}
		if s.daemonRuns() {
			break
		}
		waited := s.env.Clock().Sub(s.begin)
		if waited > min(startGrace, s.opt.timeout) && !s.daemonLocks() || waited > min(openGrace, s.opt.timeout) {
			return s.notRunning()
		}
		if err := pause(ctx, 20*time.Millisecond); errors.Is(err, errDeadline) {
			return s.notRunning()
		} else if err != nil {
			return fmt.Errorf("interrupted while waiting for marsd: %w", err)
		}
	}
	return nil
}

// Time limits for a starting marsd, from the start of the command.
const (
	startGrace = time.Second      // until it locks its tree
	openGrace  = 10 * time.Second // until its first heartbeat
)

// findDaemon reports whether marsd runs on this node. It returns an error if marsd holds the lock of the tree, but does
// not answer, and if the wait was interrupted: then marsd may be using the disk.
func (s *session) findDaemon(ctx context.Context) (runs bool, err error) {
	err = s.needDaemon(ctx)
	var r *Refusal
	if errors.As(err, &r) && !s.daemonLocks() {
		return false, nil
	}
	return err == nil, err
}

// awaitDaemonIfLocked waits for a marsd that holds the lock of the tree, and returns an error if it does not answer. Commands that
// also work without marsd call it first, so that they do not take a starting or stalled marsd for a stopped one.
func (s *session) awaitDaemonIfLocked(ctx context.Context) error {
	if s.daemonRuns() || !s.daemonLocks() {
		return nil
	}
	_, err := s.findDaemon(ctx)
	return err
}

// findHost is findDaemon for the host of the job, as far as is known here.
func (j *job) findHost(ctx context.Context) (runs bool, err error) {
	if j.host == j.node {
		return j.findDaemon(ctx)
	}
	return j.opt.dryRun || j.hostRuns(), nil
}

// daemonLocks reports whether a marsd holds the lock of the tree.
func (s *session) daemonLocks() bool {
	d := machine.Daemon(s.tree.Root())
	return d != nil && d.Locked
}

// await reads the tree again and again until cond holds. cond also returns what is missing. dirs are the directories that cond reads.
// await ends when marsd on this node stops, because then nothing changes any more.
func (s *session) await(ctx context.Context, where, what string, dirs []string, cond func(t *symlinktree.Snapshot) (bool, string)) error {
	if s.opt.dryRun {
		s.print("DRY_RUN: would wait until %s\n", what)
		return nil
	}
	limit, ok := ctx.Value(deadlineKey{}).(budget)
	if !ok {
		limit = budget{s.env.Clock().Add(s.opt.timeout), s.opt.timeout}
	}
	dirs = append(dirs, symlinktree.ActualDir(s.node))
	show := s.newProgress(what)
	defer show.done()
	for {
		if _, err := s.tree.Rescan(dirs...); err != nil {
			s.detail("look at the tree: %v", err)
		}
		snap := s.tree.Snapshot()
		done, missing := cond(snap)
		if done {
			return nil
		}
		show.update(missing)
		if k := s.contact(snap, s.node); k.Heard && k.Silence > maxSilence {
			return s.notRunning()
		}
		now := s.env.Clock()
		if !now.Before(limit.end) {
			return &timeoutError{where: where, what: what, last: missing, after: limit.length}
		}
		if err := pause(ctx, min(s.env.Poll, limit.end.Sub(now))); err != nil {
			if errors.Is(err, errDeadline) {
				return &timeoutError{where: where, what: what, last: missing, after: limit.length}
			}
			return &interruptedError{where: where, what: what, cause: err}
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// linkIs is the condition that a link has a value; "0" also matches a missing one
// unless literal.
type linkIs struct {
	path, want string
	literal    bool
}

func (l linkIs) met(t status.Tree) bool {
	v, _ := t.Get(l.path)
	if l.literal {
		return v == l.want
	}
	return (macro.Number(v) != 0) == (macro.Number(l.want) != 0)
}

// awaitLinks waits until all links have their values.
func (j *job) awaitLinks(ctx context.Context, what string, links ...linkIs) error {
	var dirs []string
	for _, l := range links {
		dirs = append(dirs, l.path[:strings.LastIndexByte(l.path, '/')])
	}
	return j.await(ctx, j.where(), what, dirs, func(t *symlinktree.Snapshot) (bool, string) {
		missing := unmet(t, links)
		return missing == "", missing
	})
}

// unmet returns the links that do not have their value.
func unmet(t status.Tree, links []linkIs) string {
	var missing []string
	for _, l := range links {
		if !l.met(t) {
			v, ok := t.Get(l.path)
			if !ok {
				v = "not there"
			}
			missing = append(missing, l.path+" is "+v)
		}
	}
	return strings.Join(missing, ", ")
}

func (j *job) where() string { return fmt.Sprintf("%s %s on %s", j.command, j.r, j.host) }

// peersOf returns the members and guests of a resource, or all hosts of the cluster if res is empty, without this node.
func peersOf(t status.Tree, res, node string) []string {
	list := status.Hosts(t)
	if res != "" {
		list = status.Peers(t, res)
	}
	var out []string
	for _, h := range list {
		if h != node {
			out = append(out, h)
		}
	}
	return out
}

// peerState is the state of a peer during a wait for its answer.
type peerState int

const (
	peerUnknown peerState = iota // it has not answered yet, but was heard lately
	peerAlive                    // it has answered since the wait began
	peerDead                     // it has been silent for at least half a window
)

// firstNewsTimeout is how long a wait gives a peer that was never heard. The tree of a node that has just joined its cluster may still be
// on its way.
const firstNewsTimeout = 10 * time.Second

// peerNews has the time of the last heartbeat of a peer, and that of its last answer to a request for news. Released versions answer by a
// heartbeat alone.
type peerNews struct {
	beat                  symlinktree.Stamp
	answers               bool              // it publishes when it has answered
	answered, answerStamp symlinktree.Stamp // value and stamp of that link
}

func newsOf(t status.Tree, host string) (s peerNews) {
	v, _ := t.Get(symlinktree.ActualPath(host, "time"))
	s.beat, _ = symlinktree.ParseStamp(v)
	path := symlinktree.ActualPath(host, symlinktree.AnsweredLink)
	if v, s.answers = t.Get(path); s.answers {
		e, _ := t.Entry(path)
		s.answered, _ = symlinktree.ParseStamp(v)
		s.answerStamp = e.Stamp
	}
	return s
}

// stateOfPeer compares the news of a peer before and after the wait began, at Lamport time start. A peer whose marsd was stopped in order
// is dead without a time of silence. See also mayStillAnswer.
func stateOfPeer(before, after peerNews, k status.Contact, start, now symlinktree.Stamp, window time.Duration) peerState {
	beats := after.beat > before.beat && after.beat > start
	switch {
	case beats && !after.answers:
		return peerAlive
	case beats && after.answered > before.answered && after.answered > start && after.beat > after.answerStamp: // it writes the heartbeat after all other links
		return peerAlive
	case beats && time.Duration(after.beat-start) > answerTimeout:
		return peerAlive
	case !k.Heard && time.Duration(now-start) <= firstNewsTimeout:
		return peerUnknown
	case !k.Within(window/2 + 1):
		return peerDead
	}
	return peerUnknown
}

// answerTimeout is the time after which a heartbeat counts as an answer: the peer may run a released version again, or get the request
// through other nodes only.
const answerTimeout = 5 * time.Second

// answerGrace returns how long a command waits, from its start, for a peer whose links say that it is dead: the peer may have just
// restarted. waited is the time since the command started. The local marsd has measured silence. If it has just started and its
// connection to the peer has not failed, the age of the links is the downtime of this node. The peer then gets as much time as one that
// was never heard.
func answerGrace(silence status.Silence, unreachable bool, waited time.Duration) time.Duration {
	if silence.AtLeast && !unreachable {
		return max(returnGrace, waited+firstNewsTimeout-silence.For)
	}
	return returnGrace
}

// mayStillAnswer reports whether it is too early to believe the links that say that a peer is dead. It leaves half of the timeout to the
// command.
func (s *session) mayStillAnswer(peer string, unreachable bool) bool {
	var silence status.Silence
	if d := machine.Daemon(s.tree.Root()); d != nil && d.Measured != nil {
		silence = d.Measured.Silent[peer]
	}
	waited := s.env.Clock().Sub(s.begin)
	return waited < min(answerGrace(silence, unreachable, waited), s.opt.timeout/2)
}

// waitCluster asks all peers of a resource, or of the cluster, for news, and waits until each has answered or is known to be dead. It
// returns the dead ones. With exchangeTrees it asks for their whole trees.
func (s *session) waitCluster(ctx context.Context, res string, code int) (dead []string, err error) {
	return s.askAll(ctx, func(t status.Tree) []string { return peersOf(t, res, s.node) }, res, code)
}

// ask is waitCluster for the given hosts. This node can be one of them.
func (s *session) ask(ctx context.Context, hosts []string, res string, code int) (dead []string, err error) {
	return s.askAll(ctx, func(status.Tree) []string { return hosts }, res, code)
}

// askAll is ask for the hosts that peersIn returns. It is called again for each new tree, because new peers can become known.
func (s *session) askAll(ctx context.Context, peersIn func(status.Tree) []string, res string, code int) (dead []string, err error) {
	if err := s.needDaemon(ctx); err != nil {
		return nil, err
	}
	start := s.tree.Clock().Now()
	before := make(map[string]peerNews)
	dirs := []string{path.Dir(symlinktree.IPPath(s.node))}
	for _, p := range peersIn(s.tree) {
		before[p] = newsOf(s.tree, p)
		dirs = append(dirs, symlinktree.ActualDir(p))
	}
	if err := s.trigger(code); err != nil {
		return nil, err
	}
	again := s.env.Clock().Add(time.Second)
	where := strings.TrimSpace(s.command+" "+res) + " on " + s.node
	err = s.await(ctx, where, "all peers have answered", dirs, func(t *symlinktree.Snapshot) (bool, string) {
		var unknown []string
		dead = dead[:0]
		for _, p := range peersIn(t) {
			after := newsOf(t, p)
			problem, _ := t.Get(symlinktree.ActualPath(s.node, "msg-needed-connection-with-"+p))
			unreachable := problem != "" && problem != symlinktree.MessageOK
			if unreachable {
				after.answers = false // the request does not reach it
			}
			switch state := stateOfPeer(before[p], after, s.contact(t, p), start, s.tree.Clock().Now(), s.opt.window); {
			case state == peerAlive:
			case state == peerDead && !s.mayStillAnswer(p, unreachable), state == peerUnknown && after.beat == 0 && unreachable:
				dead = append(dead, p)
			default:
				unknown = append(unknown, p)
			}
		}
		if len(unknown) > 0 && s.env.Clock().After(again) {
			again = s.env.Clock().Add(time.Second)
			// After a failure the trigger is repeated a second later.
			_ = s.trigger(code)
		}
		return len(unknown) == 0, "no news from " + strings.Join(unknown, " ")
	})
	if err == nil && !s.opt.dryRun {
		// The answers can have changed other directories, too.
		_, err = s.tree.Rescan()
	}
	return dead, err
}
