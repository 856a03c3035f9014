package operation

import (
	"context"
	"errors"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/admin/change"
	"mars/internal/admin/control"
	"mars/internal/admin/refusal"
	"mars/internal/admin/rules"
	"mars/symlinktree"
)

// resync is the part of the disk that an invalidation compares.
type resync struct {
	token      string // names the map of differences that marsd has made; "" = everything is compared
	local, all int64  // bytes that can differ: written here since the common past, and in all
	base       string // LOG,POSITION up to which both histories are the same
	why        string // reason for comparing everything
}

// resyncTimeout limits the wait for marsd, which has to read logs.
const resyncTimeout = 70 * time.Second

// askResync asks marsd for a map of what can differ. Without one, everything is compared.
func askResync(ctx context.Context, s *control.Session, full, lacks bool) (x resync, err error) {
	src, err := rules.FindSource(s.Tree, s.Res, s.Host)
	if err != nil {
		return x, err
	}
	if x.base, x.why = rules.PlanResync(s.Tree, s.Res, s.Host, src, full, lacks); x.base == "" {
		return x, nil
	}
	if s.Host != s.Node {
		x.why = "the logs of " + s.Host + " can be read only there"
		return x, nil
	}
	request := symlinktree.LocalPath(s.Node, symlinktree.ResyncRequest+string(s.Res))
	answer := symlinktree.LocalPath(s.Node, symlinktree.ResyncAnswer+string(s.Res))
	if s.DryRun {
		s.Plan("would ask marsd what can differ since %s", x.base)
		return x, nil
	}
	if rules.Has(s.Tree, answer) {
		if err := s.Tree.Unlink(answer); err != nil {
			return x, err
		}
	}
	if err := s.Tree.Touch(request, x.base); err != nil {
		return x, err
	}
	short, cancel := s.Within(ctx, resyncTimeout)
	defer cancel()
	text := ""
	err = s.Await(short, s.Where(), "marsd knows what can differ", []string{"local-" + s.Node}, func(t *symlinktree.Snapshot) (bool, string) {
		v, ok := t.Get(answer)
		text = v
		return ok, "no answer yet"
	})
	var late *refusal.TimeoutError
	switch {
	case err == nil:
	case ctx.Err() == nil && errors.As(err, &late):
		text = "no,marsd did not find out in time"
	default:
		return x, err
	}
	for _, path := range []string{request, answer} {
		if rules.Has(s.Tree, path) {
			if err := s.Tree.Unlink(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return x, err
			}
		}
	}
	x.parseAnswer(text)
	return x, nil
}

// parseAnswer reads the answer of marsd: ok,TOKEN,LOCAL,ALL or no,REASON.
func (x *resync) parseAnswer(text string) {
	verdict, rest, _ := strings.Cut(text, ",")
	if f := strings.Split(rest, ","); verdict == "ok" && len(f) == 3 && f[0] != "" {
		local, lerr := strconv.ParseInt(f[1], 10, 64)
		all, aerr := strconv.ParseInt(f[2], 10, 64)
		if lerr == nil && aerr == nil {
			x.token, x.local, x.all = f[0], local, all
			return
		}
	}
	if x.why = rest; verdict != "no" || rest == "" {
		x.why = "marsd answered " + strconv.Quote(text)
	}
}

// printAmounts prints how much will be compared, before the replica is discarded.
func (x *resync) printAmounts(s *control.Session, size int64) {
	if s.DryRun && x.base != "" {
		return // only marsd can tell how much, and a dry run does not ask it
	}
	if x.token == "" {
		s.Inform("%s: all %d bytes (%s) are compared, what differs is copied: %s", s.Res, size, status.HumanNumber(float64(size)), x.why)
		return
	}
	s.Inform("%s: of %d bytes (%s) at most %d (%s) can differ: %d were written on %s since %s, the others by the primary; only these are compared (--full compares all)",
		s.Res, size, status.HumanNumber(float64(size)), x.all, status.HumanNumber(float64(x.all)), x.local, s.Host, x.base)
}

// ops returns the operations that make the next sync use the map, or compare everything.
func (x *resync) ops(t status.Tree, r symlinktree.Resource, host string) []change.Op {
	path := r.ResyncPath(host)
	switch {
	case x.token != "":
		return []change.Op{change.Set(path, x.token)}
	case rules.Has(t, path):
		return []change.Op{change.Delete(path)}
	}
	return nil
}
