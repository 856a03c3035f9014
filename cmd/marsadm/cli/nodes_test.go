package cli

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/internal/format/schema"
)

// handingOver returns hosta, the primary of three members. The given ones take the role when they are designated.
func handingOver(t *testing.T, willing ...string) *rig {
	r := newRig(t, "hosta")
	r.use("three")
	rules := "resource-r0/primary=(none) => resource-r0/actual-hosta/is-primary=0\n"
	for _, host := range willing {
		for _, link := range []string{"is-primary", "if-on"} {
			rules += "resource-r0/primary=" + host + " => resource-r0/actual-" + host + "/" + link + "=1\n"
		}
	}
	r.startDaemon(rules)
	return r
}

func (r *rig) designated() string { return schema.Primary.Of("r0").Get(r.tree()) }

// afterWait calls a function at the end of each wait of a command.
type afterWait struct {
	control.Observer
	call func()
}

func (o afterWait) Wait(*control.Session, string) (func(string), func()) {
	return func(string) {}, o.call
}

// TestDrainOfTarget drains hostb after each wait of a handover to it. If that succeeds, the role does not end up there.
func TestDrainOfTarget(t *testing.T) {
	for name, handOver := range map[string]func(context.Context, *session) error{
		"primary": func(ctx context.Context, s *session) error {
			s.Host = "hostb"
			return ops.Promote(ctx, s.For("r0"), ops.PromoteOptions{})
		},
		"PassRole": func(ctx context.Context, s *session) error {
			return passRole(ctx, s, "hostb")
		},
		"drain": func(ctx context.Context, s *session) error { return drain(ctx, s, []string{"hosta"}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for at, waits := 1, 0; waits >= at-1; at++ {
				r, mayStop := handingOver(t, "hosta", "hostb", "hostc"), false
				s := r.writingSession(name, 5*time.Second)
				waits = 0
				s.Observer = afterWait{s.Observer, func() {
					waits++
					if waits == at {
						mayStop = r.run("drain", "hostb").code == ExitDone
					}
				}}
				err := handOver(t.Context(), s)
				if p := r.designated(); (mayStop && p == "hostb") || p == "(none)" {
					t.Errorf("after a drain of hostb at wait %d the primary is %s; the handover returns %v", at, p, err)
				} else if waits < at && (err != nil || p != "hostb") {
					t.Errorf("without a drain the primary is %s: %v", p, err)
				}
				r.daemon.stop()
			}
		})
	}
}

func (r *rig) writingSession(command string, timeout time.Duration) *session {
	s := r.session(command, r.node, io.Discard, io.Discard)
	s.Host = ""
	must(r.t, s.open(&verb{}))
	s.Timeout = timeout
	return s
}

// soon is a context whose deadline is always ten seconds ahead, so that only the clock of the rig ends a wait.
type soon struct{ context.Context }

func (soon) Deadline() (time.Time, bool) { return time.Now().Add(10 * time.Second), true }

// TestPassRoleSharesTime: a target that is stuck leaves the next one its half of ten seconds.
func TestPassRoleSharesTime(t *testing.T) {
	for name, c := range map[string]struct {
		ctx     context.Context
		timeout time.Duration
		links   string
	}{
		"designated": {t.Context(), 10 * time.Second, ""},
		"behind":     {t.Context(), 10 * time.Second, "resource-r0/replay-hostb -> log-000000001-hosta,4096,0"},
		"deadline":   {soon{t.Context()}, time.Minute, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := handingOver(t, "hosta", "hostc")
			r.put(c.links)
			begin := r.clock()
			err := passRole(c.ctx, r.writingSession("drain", c.timeout), "hostb", "hostc")
			if took := r.clock().Sub(begin); err != nil || r.designated() != "hostc" || took < 4*time.Second || took > 15*time.Second {
				t.Errorf("after %v the primary is %s: %v", took, r.designated(), err)
			}
		})
	}
}

func TestDrainTimeoutNamesNode(t *testing.T) {
	t.Parallel()
	if res := handingOver(t, "hosta").run("drain", "hosta"); !strings.Contains(res.err, "ERROR: drain hosta: r0 to hostb: not reached") {
		t.Errorf("%+v", res)
	}
}

// passRole hands r0 over to the first of the targets that takes it, within the timeout of the session.
func passRole(ctx context.Context, s *session, targets ...string) error {
	ctx, cancel := s.deadline(ctx)
	defer cancel()
	return ops.PassRole(ctx, s.For("r0"), targets, ops.NodeOptions{})
}
