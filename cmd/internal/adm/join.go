package adm

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"

	"mars/cluster/history"
	"mars/cluster/status"
	"mars/cmd/internal/macro"
	"mars/logfile"
	"mars/symlinktree"
)

// joinRounds limits how often a join starts over because the primary has deleted the first log of the new replica.
const joinRounds = 5

// source is the primary that a replica copies from.
type source struct {
	host   string
	replay symlinktree.Replay
}

// findSource returns the designated primary and its position, or refuses if no disk can be copied from it. It is pure.
func findSource(t status.Tree, r symlinktree.Resource, host string) (source, error) {
	p, _ := t.Get(r.PrimaryPath())
	hint := fmt.Sprintf("make a member that has the right data primary: marsadm primary %s", r)
	switch {
	case p == "" || p == symlinktree.NoHost:
		return source{}, refuse(hint, "it has no designated primary to copy from")
	case p == host:
		return source{}, refuse(hint, "%s is its designated primary itself", host)
	case status.Unconfirmed(t, string(r), p):
		return source{}, refuse(hint, "its designated primary %s does not have the disk any more that it was primary with", p)
	case status.OtherDisk(t, string(r), p) && !isAttached(t, r, p):
		return source{}, refuse(fmt.Sprintf("marsadm why %s", r), "its designated primary %s does not have its own disk, so there is nothing to copy from", p)
	}
	if v, _ := t.Get(r.ActualPath(p, "has-emergency")); symlinktree.Switch(v) {
		return source{}, refuse("free space on "+p+" and wait until it is over", "its primary %s is in emergency mode", p)
	}
	v, _ := t.Get(r.ReplayPath(p))
	rep, err := symlinktree.ParseReplay(v)
	if err != nil {
		return source{}, refuse("marsadm wait-cluster fetches the latest news", "the position of its primary %s is not known: %v", p, err)
	}
	return source{p, rep}, nil
}

func isAttached(t status.Tree, r symlinktree.Resource, host string) bool {
	v, _ := t.Get(r.ActualPath(host, "is-attached"))
	return symlinktree.Switch(v)
}

// planStartOver returns the links with which a replica begins at the start of the log in which the primary is, with nothing synced. The
// log is that of the replay link of the primary: while the primary recovers, it can be one of another host.
func planStartOver(t status.Tree, r symlinktree.Resource, host string, src source) ([]op, error) {
	log := logfile.Name{Seq: src.replay.Seq, Host: src.replay.Origin}
	batch := []op{set(r.ReplayPath(host), symlinktree.Replay{Seq: log.Seq, Origin: log.Host}.String())}
	links := history.Read(t, r).Foot(src.host, log)
	for _, l := range slices.Backward(links) {
		batch = append(batch, set(r.VersionPath(l.Seq, host), l.String()))
	}
	if len(links) == 0 {
		return nil, refuse("marsadm wait-cluster fetches the latest news", "the version links of its primary %s for log %d are not known", src.host, log.Seq)
	}
	return append(batch, set(r.SkipCheckPath(host), strconv.Itoa(log.Seq))), nil
}

// joinResourceInput has what a plan for joining a resource depends on beside the tree.
type joinResourceInput struct {
	res  symlinktree.Resource
	host string
	diskArgs
	diskSize int64
	logs     []logfile.Info
	force    bool
}

// checkJoin refuses a join that cannot work. It runs twice: with the links that are known here, and after the latest ones have arrived.
// It is pure.
func checkJoin(t status.Tree, in joinResourceInput) error {
	r, h := in.res, in.host
	if has(t, r.DataPath(h)) && !in.force && !status.Unconfirmed(t, string(r), h) {
		return refuse(fmt.Sprintf("marsadm invalidate %s copies everything again", r), "%s is a member already", h)
	}
	if !has(t, symlinktree.IPPath(h)) {
		return refuse("", "%s has no address link in the cluster", h)
	}
	if err := checkDiskUse(t, r, h, in.diskArgs); err != nil {
		return err
	}
	text, known := t.Get(r.SizePath())
	if !known {
		return refuse("resources known here: "+words(status.Resources(t)), "no such resource in the cluster")
	}
	size := macro.Number(text)
	switch {
	case in.size != 0 && in.size != size:
		return refuse("leave the size out", "its size is %d, not %d", size, in.size)
	case in.diskSize < size && !in.force:
		return refuse("use a bigger disk", "%s has %d bytes, but the resource has %d", in.disk, in.diskSize, size)
	}
	src, err := findSource(t, r, h)
	if err != nil || in.force {
		return err
	}
	return checkLeftovers(t, r, h, in.logs, src.replay.Seq)
}

// planActivate makes the host a guest, so that marsd gets all links of the resource.
func planActivate(in joinResourceInput) []op {
	return []op{
		mkdir(in.res.ActualDir(in.host)),
		set(in.res.DevicePath(in.host), in.device),
		set(in.res.ActualPath(in.host, "if-on"), "0"),
	}
}

// planJoin makes the disk a replica with nothing synced. It is pure.
func planJoin(t status.Tree, in joinResourceInput) ([]op, error) {
	r, h := in.res, in.host
	src, err := findSource(t, r, h)
	if err != nil {
		return nil, err
	}
	start, err := planStartOver(t, r, h, src)
	if err != nil {
		return nil, err
	}
	batch := append(memberDirs(r, h), set(r.SyncStatusPath(h), "0"))
	// With --force: links about the old disk go before the new one is named.
	batch = append(batch, delAll(t, r.ResyncPath(h), r.SyncPosPath(h), r.SyncSourcePath(h))...)
	batch = append(batch, memberLinks(r, h, in.disk, in.device)...)
	if status.Unconfirmed(t, string(r), h) {
		for _, e := range t.List(r.Dir()) {
			if _, host, ok := symlinktree.NumberedOf(path.Base(e.Path), "version"); ok && host == h {
				batch = append(batch, del(e.Path))
			}
		}
	}
	return append(batch, start...), nil
}

func joinResource(ctx context.Context, j *job) error {
	a, err := parseDiskArgs(string(j.r), j.args)
	if err != nil {
		return err
	}
	undo, err := j.makeDisk(&a)
	if err != nil {
		return err
	}
	if sameMember(j.tree, j.r, j.host, a) && !j.forced() {
		return j.repeatedJoin()
	}
	join := func(ctx context.Context, j *job) error { return j.joinResource(ctx, a) }
	if has(j.tree, j.r.DataPath(j.host)) { // --force replaces the replica
		join = exclusive(join)
	}
	err = join(ctx, j)
	if has(j.tree, j.r.DataPath(j.host)) {
		return err
	}
	return undo(err)
}

func (j *job) joinResource(ctx context.Context, a diskArgs) error {
	in := joinResourceInput{res: j.r, host: j.host, diskArgs: a, logs: j.logs().List(string(j.r)), force: j.forced()}
	err := checkDiskUse(j.tree, j.r, j.host, a)
	if err != nil {
		return err
	}
	if in.diskSize, err = j.measureDisk(a); err != nil {
		return err
	}
	if !j.opt.noWait {
		if err := j.needDaemon(ctx); err != nil {
			return err
		}
		if err := j.findResources(ctx, []string{string(j.r)}); err != nil {
			return err
		}
	}
	if err := checkJoin(j.tree, in); err != nil {
		return err
	}
	member := has(j.tree, j.r.DataPath(j.host)) // with --force
	err = j.activate(ctx, in)
	if err == nil {
		err = checkJoin(j.tree, in)
	}
	if err == nil && member {
		// marsd must stop using the old disk, and progress of its sync must not count for the new one.
		err = j.closeDisk(ctx, "is-syncing", "is-attached")
	}
	if err == nil {
		err = j.purge(j.forced())
	}
	if err != nil && !member {
		return errors.Join(err, j.removeGuest(ctx))
	}
	if err != nil {
		return err
	}
	for round := range joinRounds {
		if err := j.joinOnce(ctx, in, round == 0 && !member); !errors.Is(err, errRace) {
			return err
		}
		if err := j.apply(planSwitches(j.r, j.host, false)); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w, %d times; try again: marsadm invalidate %s", errRace, joinRounds, j.r)
}

// removeGuest deletes the guest links of a join that has failed, unless another marsadm has made this host a member meanwhile.
func (j *job) removeGuest(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveGrace)
	defer cancel()
	return j.exclusively(ctx, "", func() error {
		if has(j.tree, j.r.DataPath(j.host)) {
			return nil
		}
		return j.apply([]op{del(j.r.DevicePath(j.host)), del(j.r.ActualPath(j.host, "if-on"))})
	})
}

// activate makes the host a guest, and waits until all members have sent their latest links.
func (j *job) activate(ctx context.Context, in joinResourceInput) error {
	if err := j.apply(planActivate(in)); err != nil {
		return err
	}
	if p, _ := j.tree.Get(j.r.PrimaryPath()); p != "" && p != symlinktree.NoHost {
		if err := j.pull(p); err != nil {
			return err
		}
	}
	if j.opt.noWait {
		return nil
	}
	_, err := j.waitCluster(ctx, string(j.r), exchangeTrees)
	return err
}

// joinOnce makes the disk a replica. first is set if the host is not a member yet.
func (j *job) joinOnce(ctx context.Context, in joinResourceInput, first bool) error {
	err := j.exclusively(ctx, "", func() error {
		if first {
			if err := checkJoin(j.tree, in); err != nil {
				return err
			}
		}
		batch, err := planJoin(j.tree.Snapshot(), in)
		if err != nil {
			return err
		}
		return j.apply(batch)
	})
	if err != nil {
		return err
	}
	if err := j.trigger(exchangeChanges); err != nil {
		return err
	}
	src, _ := j.tree.Get(j.r.PrimaryPath())
	var dead []string
	if !j.opt.noWait {
		if dead, err = j.waitCluster(ctx, string(j.r), exchangeChanges); err != nil {
			// The host is a member already: the disk is attached even if the peers have not answered.
			return errors.Join(j.pendingError(err, src), j.apply([]op{set(j.r.TodoPath(j.host, symlinktree.SwitchAttach), "1")}))
		}
	}
	if err := j.checkRace(); err != nil {
		return err
	}
	if err := j.apply([]op{set(j.r.TodoPath(j.host, symlinktree.SwitchAttach), "1")}); err != nil {
		return err
	}
	if slices.Contains(dead, src) && !j.opt.dryRun {
		j.warn("%s, the primary to copy from, does not answer: %s is a member from now on, but nothing is copied, and its replica is of no use, until %s does; marsadm why %s tells; to take it back: marsadm down %s; marsadm leave-resource %s",
			src, j.host, src, j.r, j.r, j.r)
	}
	j.done("%s joins resource %s, copying from %s; marsadm view %s shows the progress\n", j.host, j.r, src, j.r)
	return nil
}

// pendingError adds to the error of a command that marsd will finish its work later.
func (j *job) pendingError(err error, src string) error {
	return fmt.Errorf("%w; all orders are given: %s copies %s as soon as %s answers", err, j.host, j.r, src)
}

// repeatedJoin handles a join-resource of a host that is a member with these words already. It finishes an earlier command that ended
// before its last step.
func (j *job) repeatedJoin() error {
	if !joinUnfinished(j.tree, j.r, j.host) {
		j.done("%s is a member of %s already, with this disk\n", j.host, j.r)
		return nil
	}
	j.done("%s is a member of %s already; its disk is opened now\n", j.host, j.r)
	return j.apply([]op{set(j.r.TodoPath(j.host, symlinktree.SwitchAttach), "1")})
}

// checkRace returns errRace if the first log of the new replica was deleted before the other members knew that this host needs it.
func (j *job) checkRace() error {
	v, _ := j.tree.Get(j.r.ReplayPath(j.host))
	rep, err := symlinktree.ParseReplay(v)
	if err != nil || j.opt.dryRun {
		return nil
	}
	if e, ok := j.tree.Entry(j.r.LogPath(rep.Seq, rep.Origin)); !ok || e.Value != symlinktree.Deleted {
		return nil
	}
	if src, err := findSource(j.tree, j.r, j.host); err == nil && src.replay.Seq == rep.Seq && src.replay.Origin == rep.Origin {
		return nil // the primary writes a log of that name again; the deleted one belonged to an abandoned history
	}
	return errRace
}

// planSwitches turns all four switches on or off, in the order of up and down.
func planSwitches(r symlinktree.Resource, host string, on bool) []op {
	order := []string{symlinktree.SwitchAllowReplay, symlinktree.SwitchSync, symlinktree.SwitchConnect, symlinktree.SwitchAttach}
	if on {
		order = []string{symlinktree.SwitchAttach, symlinktree.SwitchConnect, symlinktree.SwitchSync, symlinktree.SwitchAllowReplay}
	}
	var batch []op
	for _, sw := range order {
		batch = append(batch, set(r.TodoPath(host, sw), symlinktree.SwitchValue(on)))
	}
	return batch
}
