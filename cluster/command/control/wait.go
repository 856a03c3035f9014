package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// NoTimeout is the Timeout of a session whose waits can take any time.
const NoTimeout = 10000 * time.Hour

// refusalDelay is how long an error of a condition must last to end a wait.
const refusalDelay = 500 * time.Millisecond

// AwaitRenewing waits for the answer to a request that can expire or be cancelled. It calls renew before each test of
// the condition, so that cond only reads. An error of either ends the wait if it lasts.
func (s *Session) AwaitRenewing(ctx context.Context, what string, renew func(t *symlinktree.Snapshot) error,
	cond func(t *symlinktree.Snapshot) (bool, string, error)) error {
	return s.AwaitChecked(ctx, what, func(t *symlinktree.Snapshot) (bool, string, error) {
		failed := renew(t)
		done, missing, err := cond(t)
		return done, missing, cmp.Or(err, failed)
	})
}

// AwaitChecked waits for a condition that can also fail for good: an error that lasts ends the wait.
func (s *Session) AwaitChecked(ctx context.Context, what string, cond func(t *symlinktree.Snapshot) (bool, string, error)) error {
	if s.DryRun {
		s.PlanStep("would wait until %s", what)
		return nil
	}
	var final error
	var since time.Time
	dirs := []string{s.Res.Dir()}
	for _, m := range status.Members(s.Tree, string(s.Res)) {
		dirs = append(dirs, schema.StatusDir.Of(s.Res, m).Path)
	}
	err := s.Await(ctx, s.Where(), what, dirs, func(t *symlinktree.Snapshot) (bool, string) {
		done, missing, err := cond(t)
		final = err
		if err == nil {
			since = time.Time{}
			return done, missing
		}
		// Links are read one by one while marsd writes them, so a contradiction can be temporary.
		if since.IsZero() {
			since = s.Env.Clock()
		}
		return s.Env.Clock().Sub(since) >= refusalDelay, err.Error()
	})
	if err != nil {
		return err
	}
	return final
}

// ErrDeadline is the cause of a context that has reached --timeout.
var ErrDeadline = errors.New("timeout")

// Within returns a context that ends after d, or with ctx if that is earlier.
func (s *Session) Within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	now := s.Env.Clock()
	b := budget{now.Add(d), d}
	if old, ok := ctx.Value(deadlineKey{}).(budget); ok && old.end.Before(b.end) {
		b = old
	}
	ctx = context.WithValue(ctx, deadlineKey{}, b)
	return context.WithTimeoutCause(ctx, b.end.Sub(now)+s.Env.BlockGrace, ErrDeadline)
}

// budget is the time that a command has.
type budget struct {
	end    time.Time
	length time.Duration
}

type deadlineKey struct{}

// Explain adds to a time-out the reasons that marsd reports.
func (s *Session) Explain(err error, keys ...string) error {
	t, ok := err.(*refusal.TimeoutError)
	if !ok {
		return err
	}
	for _, text := range s.Reasons(s.Tree, keys) {
		t.Last += "; marsd says: " + text
	}
	return t
}

// Reasons returns the texts of the messages with these keys that marsd has published.
func (s *Session) Reasons(t symlinktree.Reader, keys []string) (texts []string) {
	for _, k := range keys {
		if text := schema.Message.Of(s.Res, s.Host, k).Get(t).Text; text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}

// Await reads the tree again and again until cond holds. cond also returns what is missing. dirs are the directories
// that cond reads. Await ends when marsd on this node stops, because then nothing changes any more, and when it is
// futile (whileUseful).
func (s *Session) Await(ctx context.Context, where, what string, dirs []string, cond func(t *symlinktree.Snapshot) (bool, string)) error {
	if s.DryRun {
		s.PlanStep("would wait until %s", what)
		return nil
	}
	limit, ok := ctx.Value(deadlineKey{}).(budget)
	if !ok {
		limit = budget{s.Env.Clock().Add(s.Timeout), s.Timeout}
	}
	dirs = append(dirs, schema.HostStatusDir.Of(s.Node).Path)
	update, end := s.Observer.Wait(s, what)
	defer end()
	futile := s.whileUseful().Watch
	var asked symlinktree.Stamp
	for {
		s.rescan(dirs...)
		snap := s.Tree.Snapshot()
		done, missing := cond(snap)
		if done {
			return nil
		}
		update(missing)
		asked = s.askForPositions(snap, asked)
		if err := futile(); err != nil {
			return err
		}
		if k := s.Contact(snap, s.Node); k.Heard && k.Silence > maxSilence && !treeIsSlow(s.Status(), s.Node) {
			return s.notRunning()
		}
		now := s.Env.Clock()
		if !now.Before(limit.end) {
			return &refusal.TimeoutError{Where: where, Resource: string(s.Res), What: what, Last: missing, After: limit.length}
		}
		if err := wait.Sleep(ctx, min(s.Env.Poll, limit.end.Sub(now))); err != nil {
			if errors.Is(err, ErrDeadline) {
				return &refusal.TimeoutError{Where: where, Resource: string(s.Res), What: what, Last: missing, After: limit.length}
			}
			return &refusal.InterruptedError{Where: where, What: what, Cause: err}
		}
	}
}

// rescan reads directories again for a wait, which goes on after an error.
func (s *Session) rescan(dirs ...string) {
	if _, err := s.Tree.Rescan(dirs...); err != nil {
		s.Detail("look at the tree: %v", err)
	}
}

// LinkIs is a condition on the value of one link.
type LinkIs struct {
	Path string
	Met  func(schema.Reader) bool
}

// Reads returns the condition that Link.Get returns v. So a missing link counts as the zero value.
func Reads[T comparable](link *schema.Link[T], v T) LinkIs {
	return LinkIs{link.Path, func(t schema.Reader) bool { return link.Get(t) == v }}
}

// Differs returns the opposite of Reads.
func Differs[T comparable](link *schema.Link[T], v T) LinkIs {
	return LinkIs{link.Path, func(t schema.Reader) bool { return link.Get(t) != v }}
}

// AwaitLinks waits until all links have their values.
func (s *Session) AwaitLinks(ctx context.Context, what string, links ...LinkIs) error {
	dirs := lists.Map(links, func(l LinkIs) string { return l.Path[:strings.LastIndexByte(l.Path, '/')] })
	return s.Await(ctx, s.Where(), what, dirs, func(t *symlinktree.Snapshot) (bool, string) {
		missing := Unmet(t, links)
		return missing == "", missing
	})
}

// Unmet returns the links that do not have their value.
func Unmet(t symlinktree.Reader, links []LinkIs) string {
	var missing []string
	for _, l := range links {
		if !l.Met(t) {
			v, ok := t.Get(l.Path)
			if !ok {
				v = "not there"
			}
			missing = append(missing, l.Path+" is "+v)
		}
	}
	return strings.Join(missing, ", ")
}

// Where returns "COMMAND RESOURCE on HOST", for errors.
func (s *Session) Where() string { return fmt.Sprintf("%s %s on %s", s.Command, s.Res, s.Host) }

// Unlimited returns a context in which waits have no time-out.
func (s *Session) Unlimited(ctx context.Context) context.Context {
	const forever = 10000 * time.Hour
	return context.WithValue(ctx, deadlineKey{}, budget{s.Env.Clock().Add(forever), forever})
}
