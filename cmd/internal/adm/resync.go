package adm

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"mars/cluster/status"
	"mars/logfile"
	"mars/symlinktree"
)

// resync is the part of the disk that an invalidation compares.
type resync struct {
	token      string // names the map of differences that marsd has made; "" = everything is compared
	local, all int64  // bytes that can differ: written here since the common past, and in all
	base       string // LOG,POSITION up to which both histories are the same
	why        string // reason for comparing everything
}

// lacksLog reports whether a replica has stopped because a log that it needs is damaged, or no member has it. If that is not the reason
// for an invalidation, the administrator may suspect the disk itself.
func lacksLog(r *status.Report) bool {
	code := r.Log.ReplayCode
	switch {
	case r.Disk.Error != 0 || !r.Active.Attach:
		return false
	case code != nil && *code < 0:
		return *code != -int64(syscall.EIO)
	}
	return r.Wanted.Fetch && !r.Active.Fetch && r.Orphan
}

// checkNewLog refuses an invalidation after which replay would stop at the same damage again: the new copy begins in the log of the
// source's position.
func checkNewLog(r *status.Report, src source) error {
	code, log := r.Log.ReplayCode, src.replay.Log()
	if code == nil || *code >= 0 || !r.Wanted.Fetch || *code == -int64(syscall.EIO) || !strings.HasPrefix(r.Log.Position, log+",") {
		return nil
	}
	return refuse(fmt.Sprintf("on %s: marsadm log-rotate %s; then again when its disk has that log", src.host, r.Resource),
		"replay stands in front of damage in %s, and %s is still in that log: a new copy would stop there, too", log, src.host)
}

// planResync returns the position from which on the replica of host and the primary can differ, or the reason why everything has to be
// compared. lacks is the result of lacksLog: such a replica is correct up to its position. It is pure.
func planResync(t status.Tree, r symlinktree.Resource, host string, src source, full, lacks bool) (base, why string) {
	if full {
		return "", "--full was given"
	}
	for _, e := range t.List(r.Dir()) {
		h, ok := strings.CutPrefix(filepath.Base(e.Path), "faked-")
		switch {
		case !ok:
		case symlinktree.ParseFaked(e.Value).All:
			return "", "fake-sync or set-replay was used on " + h
		case !comparedSince(t, r, host, h, e.Stamp) || !comparedSince(t, r, src.host, h, e.Stamp):
			return "", "the new part of the device was not compared with " + h + " yet"
		}
	}
	for _, h := range []string{host, src.host} {
		v, _ := t.Get(r.ActualPath(h, symlinktree.OtherLog))
		if log, err := logfile.ParseName(v); err == nil {
			return "", "two logs have the name " + log.String() + ", so the names of earlier logs do not tell what is common"
		}
	}
	if base = status.CommonPast(t, string(r), host, src.host); base != "" {
		return base, ""
	}
	if !lacks {
		return "", "no fork, no emergency of " + src.host + " and no lost log tells what can differ"
	}
	v, _ := t.Get(r.ReplayPath(host))
	at, err := symlinktree.ParseReplay(v)
	if s := status.DetectSplit(t, string(r)); err != nil || s.Found || s.Unknown {
		return "", "a log is lost, and it is not known whether the histories of " + host + " and " + src.host + " are one before it"
	}
	return fmt.Sprintf("%s,%d", at.Log(), at.Min), ""
}

// comparedSince reports whether the disk of host has been compared with that of fakedBy since the time at. fakedBy itself needs no
// comparison.
func comparedSince(t status.Tree, r symlinktree.Resource, host, fakedBy string, at symlinktree.Stamp) bool {
	e, _ := t.Entry(r.SyncStatusPath(host))
	return host == fakedBy || e.Stamp > at && !needsSync(t, r, host)
}

// resyncTimeout limits the wait for marsd, which has to read logs.
const resyncTimeout = 70 * time.Second

// askResync asks marsd for a map of what can differ. Without one, everything is compared.
func (j *job) askResync(ctx context.Context, lacks bool) (x resync, err error) {
	src, err := findSource(j.tree, j.r, j.host)
	if err != nil {
		return x, err
	}
	if x.base, x.why = planResync(j.tree, j.r, j.host, src, j.opt.full, lacks); x.base == "" {
		return x, nil
	}
	if j.host != j.node {
		x.why = "the logs of " + j.host + " can be read only there"
		return x, nil
	}
	request := symlinktree.LocalPath(j.node, symlinktree.ResyncRequest+string(j.r))
	answer := symlinktree.LocalPath(j.node, symlinktree.ResyncAnswer+string(j.r))
	if j.opt.dryRun {
		j.print("DRY_RUN: would ask marsd what can differ since %s\n", x.base)
		return x, nil
	}
	if has(j.tree, answer) {
		if err := j.tree.Unlink(answer); err != nil {
			return x, err
		}
	}
	if err := j.tree.Touch(request, x.base); err != nil {
		return x, err
	}
	short, cancel := j.within(ctx, resyncTimeout)
	defer cancel()
	text := ""
	err = j.await(short, j.where(), "marsd knows what can differ", []string{"local-" + j.node}, func(t *symlinktree.Snapshot) (bool, string) {
		v, ok := t.Get(answer)
		text = v
		return ok, "no answer yet"
	})
	var late *timeoutError
	switch {
	case err == nil:
	case ctx.Err() == nil && errors.As(err, &late):
		text = "no,marsd did not find out in time"
	default:
		return x, err
	}
	for _, path := range []string{request, answer} {
		if has(j.tree, path) {
			if err := j.tree.Unlink(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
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
func (x *resync) printAmounts(j *job, size int64) {
	if j.opt.dryRun && x.base != "" {
		return // only marsd can tell how much, and a dry run does not ask it
	}
	if x.token == "" {
		j.print("%s: all %d bytes (%s) are compared, what differs is copied: %s\n", j.r, size, status.HumanNumber(float64(size)), x.why)
		return
	}
	j.print("%s: of %d bytes (%s) at most %d (%s) can differ: %d were written on %s since %s, the others by the primary; only these are compared (--full compares all)\n",
		j.r, size, status.HumanNumber(float64(size)), x.all, status.HumanNumber(float64(x.all)), x.local, j.host, x.base)
}

// ops returns the operations that make the next sync use the map, or compare everything.
func (x *resync) ops(t status.Tree, r symlinktree.Resource, host string) []op {
	path := r.ResyncPath(host)
	switch {
	case x.token != "":
		return []op{set(path, x.token)}
	case has(t, path):
		return []op{del(path)}
	}
	return nil
}
