package control

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/message"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/linux"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// FetchNews waits until the peers have exchanged their links with this node: a resource that is not known here may be
// new. Without marsd, and in a dry run, it does nothing.
func (s *Session) FetchNews(ctx context.Context, resources []string) {
	if s.DryRun || (!s.DaemonRuns() && !s.daemonLocks()) {
		return
	}
	ctx, cancel := s.Within(ctx, min(firstNewsTimeout, s.Timeout))
	defer cancel()
	if err := s.FindResources(ctx, resources); err != nil {
		s.Detail("latest changes of the cluster: %v", err)
	}
}

// FindResources waits for the links of resources that may be unknown here. While one is unknown, it also gives peers
// that seem to be down time to answer: a peer that has just been started again counts as stopped until marsd has
// reached it.
func (s *Session) FindResources(ctx context.Context, resources []string) error {
	for end := s.Env.Clock().Add(returnGrace); ; {
		dead, err := s.WaitCluster(ctx, "", ExchangeTrees)
		known := !slices.ContainsFunc(resources, func(r string) bool { return !schema.Size.Of(symlinktree.Resource(r)).Exists(s.Tree) })
		if err != nil || known || len(dead) == 0 || s.DryRun || s.Env.Clock().After(end) {
			return err
		}
		if err := wait.Sleep(ctx, 5*s.Env.Poll); err != nil {
			return err
		}
	}
}

// returnGrace is how long FindResources waits for peers that seem to be down.
const returnGrace = 3 * time.Second

// peerState is the state of a peer during a wait for its answer.
type peerState int

const (
	peerUnknown peerState = iota // it has not answered yet, but was heard lately
	peerAlive                    // it has answered since the wait began
	peerDead                     // it has been unreachable for at least half a window
)

// firstNewsTimeout is how long a wait gives a peer that was never heard. The tree of a node that has just joined its
// cluster may still be on its way.
const firstNewsTimeout = 10 * time.Second

// peerNews has the time of the last heartbeat of a peer, and that of its last answer to a request for changes.
type peerNews struct {
	beat                  symlinktree.Stamp
	answers               bool              // it can publish when it has answered
	answered, answerStamp symlinktree.Stamp // value and stamp of that link
}

func newsOf(t symlinktree.Reader, host string) peerNews {
	s := peerNews{beat: schema.Time.Of(host).Get(t)}
	if answered := schema.Answered.Of(host).Read(t); answered.State != schema.Missing {
		s.answers = true
		s.answered = answered.V
		s.answerStamp = answered.Stamp
	}
	return s
}

// stateOfPeer compares the links of a peer before and after the wait began, at Lamport time start. A peer whose marsd
// was shut down cleanly is dead at once. See also mayStillAnswer.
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

// answerTimeout is the time after which a heartbeat counts as an answer: the peer may get the request through other
// nodes only.
const answerTimeout = 5 * time.Second

// answerGrace returns how long a command waits, from its start, for a peer whose links say that it is dead: the peer
// may have just restarted. waited is the time since the command started. The local marsd has measured silence, the time
// without contact. If it has just started and its connection to the peer has not failed, the age of the links is the
// downtime of this node. The peer then gets as much time as one that was never heard.
func answerGrace(silence status.Silence, unreachable bool, waited time.Duration) time.Duration {
	if silence.AtLeast && !unreachable {
		return max(returnGrace, waited+firstNewsTimeout-silence.For)
	}
	return returnGrace
}

// mayStillAnswer reports whether it is too early to believe the links that say that a peer is dead. It leaves half of
// the timeout to the command.
func (s *Session) mayStillAnswer(peer string, unreachable bool) bool {
	silence, _ := silenceOf(s.daemonAt(linux.Uptime()), peer)
	waited := s.Env.Clock().Sub(s.begin)
	return waited < min(answerGrace(silence, unreachable, waited), s.Timeout/2)
}

// WaitCluster asks all peers of a resource, or of the cluster, for changes, and waits until each has answered or is
// known to be dead. It returns the dead ones. With ExchangeTrees it asks for their whole trees.
func (s *Session) WaitCluster(ctx context.Context, res string, code int) (dead []string, err error) {
	return s.askAll(ctx, func(t symlinktree.Reader) []string { return rules.PeersOf(t, res, s.Node) }, res, code)
}

// Ask asks the given hosts for changes, and waits until each has answered or is known to be dead. This node can be one
// of them.
func (s *Session) Ask(ctx context.Context, hosts []string, res string, code int) (dead []string, err error) {
	return s.askAll(ctx, func(symlinktree.Reader) []string { return hosts }, res, code)
}

// askAll asks the hosts that peersIn returns. It calls peersIn for each new tree, because new peers can become known.
func (s *Session) askAll(ctx context.Context, peersIn func(symlinktree.Reader) []string, res string, code int) (dead []string, err error) {
	if err := s.NeedDaemon(ctx); err != nil {
		return nil, err
	}
	start := s.Tree.Clock().Now()
	before := make(map[string]peerNews)
	dirs := []string{path.Dir(schema.Address.Of(s.Node).Path)}
	for _, p := range peersIn(s.Tree) {
		before[p] = newsOf(s.Tree, p)
		dirs = append(dirs, schema.HostStatusDir.Of(p).Path)
	}
	if err := s.triggerOnly(code, s.Res); err != nil {
		return nil, err
	}
	again := s.Env.Clock().Add(time.Second)
	where := strings.TrimSpace(s.Command+" "+res) + " on " + s.Node
	err = s.Await(ctx, where, "all peers have answered", dirs, func(t *symlinktree.Snapshot) (bool, string) {
		var unknown []string
		dead = dead[:0]
		for _, p := range peersIn(t) {
			if _, known := before[p]; !known { // its address has arrived during the wait
				s.rescan(schema.HostStatusDir.Of(p).Path)
			}
			after := newsOf(t, p)
			unreachable := message.OfNode(s.Node).Get(t, message.KeyConnection+p).Text != ""
			if unreachable || message.OfNode(p).Get(t, message.KeyTree).Text != "" {
				after.answers = false // the request does not reach it, or it cannot write its answer
			}
			switch state := stateOfPeer(before[p], after, s.Contact(t, p), start, s.Tree.Clock().Now(), s.Window); {
			case state == peerAlive:
			case p != s.Node && schema.Key.Of(p).Get(t).Revoked: // marsd ignores its answer
				dead = append(dead, p)
			case state == peerDead && !s.mayStillAnswer(p, unreachable), state == peerUnknown && after.beat == 0 && unreachable:
				dead = append(dead, p)
			default:
				unknown = append(unknown, p)
			}
		}
		if len(unknown) > 0 && s.Env.Clock().After(again) {
			again = s.Env.Clock().Add(time.Second)
			// After a failure the trigger is repeated a second later.
			_ = s.triggerOnly(code)
		}
		return len(unknown) == 0, "no answer from " + strings.Join(unknown, " ")
	})
	if err == nil && !s.DryRun {
		// The answers may have changed other directories, too.
		_, err = s.Tree.Rescan()
	}
	return dead, err
}
