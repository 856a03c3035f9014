package adm

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/cmd/internal/macro"
	"mars/device/kernel"
	"mars/symlinktree"
)

// switchNames has the names of switches in commands and in the tree.
var switchNames = []struct{ word, link, help string }{
	{"fetch", symlinktree.SwitchConnect, "copying of logs"},
	{"replay", symlinktree.SwitchAllowReplay, "application of logs to the disk"},
	{"sync", symlinktree.SwitchSync, "the full sync"},
}

func switchVerbs() []verb {
	out := []verb{
		{name: "up", args: "RES", help: "attach the disk and switch everything on", res: oneRes, each: up},
		{name: "down", args: "RES", help: "switch everything off and detach the disk", res: oneRes, each: down},
		{name: "attach", args: "RES", help: "open the disk", res: oneRes, each: attach},
		{name: "detach", args: "RES", help: "stop everything and close the disk", res: oneRes, each: detach},
		{name: "connect", args: "RES", help: "= resume-fetch", res: oneRes, each: switchCommand(symlinktree.SwitchConnect, true, false)},
		{name: "disconnect", args: "RES", help: "= pause-fetch", res: oneRes, each: switchCommand(symlinktree.SwitchConnect, false, false)},
		{name: "connect-local", args: "RES", hidden: true, res: oneRes, each: switchCommand(symlinktree.SwitchConnect, true, false)},
		{name: "disconnect-local", args: "RES", hidden: true, res: oneRes, each: switchCommand(symlinktree.SwitchConnect, false, false)},
		{name: "connect-global", args: "RES", hidden: true, res: oneRes, guests: true, each: switchCommand(symlinktree.SwitchConnect, true, true)},
		{name: "disconnect-global", args: "RES", hidden: true, res: oneRes, guests: true, each: switchCommand(symlinktree.SwitchConnect, false, true)},
	}
	for _, sw := range switchNames {
		for _, on := range []bool{false, true} {
			verbWord, does := "pause-", "stop "
			if on {
				verbWord, does = "resume-", "allow "
			}
			name := verbWord + sw.word
			out = append(out,
				verb{name: name, args: "RES", help: does + sw.help + " here", res: oneRes, each: switchCommand(sw.link, on, false)},
				verb{name: name + "-local", args: "RES", hidden: true, res: oneRes, each: switchCommand(sw.link, on, false)},
				verb{name: name + "-global", args: "RES", help: does + sw.help + " on all hosts", res: oneRes, guests: true, each: switchCommand(sw.link, on, true)})
		}
	}
	return out
}

// planSetSwitch sets a switch, for host or for all hosts that have it. A switch that is on already stays as it is. One that is off gets a
// new stamp, so that this command wins over an older opposite one that is still on its way.
func planSetSwitch(t status.Tree, r symlinktree.Resource, host, name string, on, global bool) (batch []op, already bool) {
	hosts := []string{host}
	if global {
		hosts = nil
		for _, d := range t.Dirs(r.Dir()) {
			if h, ok := symlinktree.HostOf(filepath.Base(d), "todo"); ok && has(t, r.TodoPath(h, name)) {
				hosts = append(hosts, h)
			}
		}
	}
	for _, h := range hosts {
		p := r.TodoPath(h, name)
		if v, _ := t.Get(p); on && symlinktree.Switch(v) {
			continue
		}
		batch = append(batch, set(p, symlinktree.SwitchValue(on)))
	}
	return batch, len(batch) == 0
}

// checkResumeSync refuses a sync without a primary, or from one in emergency mode. It is pure.
func checkResumeSync(t status.Tree, r symlinktree.Resource, host string) error {
	p, _ := t.Get(r.PrimaryPath())
	if p == "" || p == symlinktree.NoHost {
		return refuse(fmt.Sprintf("marsadm primary %s on the member with the right data", r), "it has no designated primary to sync from")
	}
	if v, _ := t.Get(r.ActualPath(p, "has-emergency")); p != host && symlinktree.Switch(v) {
		return refuse("free space on "+p+" and wait until it is over", "its primary %s is in emergency mode", p)
	}
	return nil
}

// switchCommand returns the function of a command that sets a switch.
func switchCommand(name string, on, global bool) func(context.Context, *job) error {
	return func(ctx context.Context, j *job) error {
		if name == symlinktree.SwitchSync && on {
			if err := checkResumeSync(j.tree, j.r, j.host); err != nil {
				return err
			}
		}
		if err := j.setSwitch(name, on, global); err != nil || name != symlinktree.SwitchAllowReplay || on {
			return err
		}
		return j.awaitPaused(ctx, global)
	}
}

// awaitPaused waits until replay has stopped and the disk equals one log position. It returns at once where replay does not write to the
// disk.
func (j *job) awaitPaused(ctx context.Context, global bool) error {
	t := j.snap()
	actual := func(name string) string { return get(t, j.r.ActualPath(j.host, name)) }
	if j.opt.noWait || !has(t, j.r.DataPath(j.host)) || !symlinktree.Switch(get(t, j.r.TodoPath(j.host, symlinktree.SwitchAttach))) {
		return nil
	}
	runs, err := j.findHost(ctx)
	switch {
	case err != nil:
		return switchIsSet(err)
	case !runs:
		j.warn("marsd is not running on %s: the switch counts from its next start", j.host)
		return nil
	case symlinktree.Switch(actual("is-primary")) && global:
		return nil
	case symlinktree.Switch(actual("is-primary")):
		j.warn("%s is primary of %s: its disk goes on changing. For a snapshot: marsadm consistent %s -- COMMAND. The switch stays off after a handover: %s cannot become primary again before marsadm resume-replay %s",
			j.host, j.r, j.r, j.host, j.r)
		return nil
	}
	todo, paused := j.r.TodoPath(j.host, symlinktree.SwitchAllowReplay), j.r.ActualPath(j.host, symlinktree.ReplayPaused)
	resumed := false
	err = j.await(ctx, j.where(), "replay has stopped and the disk equals one log position", []string{j.r.Dir(), j.r.TodoDir(j.host), j.r.ActualDir(j.host)},
		func(t *symlinktree.Snapshot) (bool, string) {
			position := get(t, j.r.ReplayPath(j.host))
			if resumed = symlinktree.Switch(get(t, todo)); resumed {
				return true, position
			}
			by, ok := t.Get(paused)
			if !ok { // an older marsd does not publish this link
				at, err := symlinktree.ParseReplay(position)
				return err == nil && at.Len == 0 && !symlinktree.Switch(get(t, j.r.ActualPath(j.host, "is-replaying"))), position
			}
			order, _ := t.Entry(todo)
			return by == order.Stamp.String(), position
		})
	if err != nil || j.opt.dryRun {
		return j.explain(err, "err-replay-stop", "err-transition", "err-disk")
	}
	if resumed {
		return refuse(fmt.Sprintf("marsadm pause-replay %s pauses it again", j.r), "another command has resumed replay on %s meanwhile", j.host)
	}
	if !j.context(string(j.r)).Report(j.host).Consistent {
		j.warn("the disk of %s on %s is not consistent: its full sync and the replay after that have not finished", j.r, j.host)
	}
	return nil
}

func (j *job) setSwitch(name string, on, global bool) error {
	batch, already := planSetSwitch(j.tree.Snapshot(), j.r, j.host, name, on, global)
	if already {
		j.detail("%s of %s on %s is already activated", name, j.r, j.host)
		return nil
	}
	return j.apply(batch)
}

// checkUnused refuses to remove a device that is in use, unless forced.
func checkUnused(t status.Tree, r symlinktree.Resource, host string, force bool) error {
	if v, _ := t.Get(r.ActualPath(host, "open-count")); symlinktree.Switch(v) && !force {
		who := ""
		if u, _ := t.Get(r.ActualPath(host, symlinktree.DeviceUsersLink)); u != "" && u != symlinktree.NoHost {
			who = ": " + u
		}
		return refuse(fmt.Sprintf("umount it, disconnect its clients, wait with marsadm wait-umount %s", r), "device is in use on %s (open-count %s)%s", host, v, who)
	}
	return nil
}

// awaitUnused is checkUnused with current data: before it refuses, it asks host for the users.
func (j *job) awaitUnused(ctx context.Context, host string) error {
	return j.awaitFree(ctx, host, j.forced())
}

// awaitFree is awaitUnused with its own force, because in some commands --force does not remove a device that is in use.
func (j *job) awaitFree(ctx context.Context, host string, force bool) error {
	err := checkUnused(j.tree, j.r, host, force)
	if err == nil || j.opt.dryRun {
		return err
	}
	if _, silent := j.ask(ctx, []string{host}, string(j.r), exchangeChanges); silent != nil {
		return err
	}
	if err := j.awaitWritten(ctx, host); err != nil {
		return err
	}
	return checkUnused(j.tree, j.r, host, force)
}

// awaitWritten waits while only the kernel of host uses the device, to write what its last user has left. That ends by itself.
func (j *job) awaitWritten(ctx context.Context, host string) error {
	users := j.r.ActualPath(host, symlinktree.DeviceUsersLink)
	return j.await(ctx, j.where(), "the kernel on "+host+" has written what the last user of the device left", []string{j.r.ActualDir(host)},
		func(t *symlinktree.Snapshot) (bool, string) {
			v, _ := t.Get(users)
			return v != kernel.StillWrites, users + " is " + orMissing(v)
		})
}

func attach(ctx context.Context, j *job) error {
	if err := j.setSwitch(symlinktree.SwitchAttach, true, false); err != nil {
		return err
	}
	return j.awaitAttached(ctx)
}

func up(ctx context.Context, j *job) error {
	var syncErr error
	for _, name := range []string{symlinktree.SwitchAttach, symlinktree.SwitchConnect, symlinktree.SwitchSync, symlinktree.SwitchAllowReplay} {
		if name == symlinktree.SwitchSync {
			if syncErr = checkResumeSync(j.tree, j.r, j.host); syncErr != nil {
				continue
			}
		}
		if err := j.setSwitch(name, true, false); err != nil {
			return err
		}
	}
	if err := j.awaitAttached(ctx); err != nil {
		return err
	}
	if syncErr != nil && needsSync(j.tree, j.r, j.host) {
		return syncErr
	}
	return nil
}

// needsSync reports whether the disk of host has not been copied completely.
func needsSync(t status.Tree, r symlinktree.Resource, host string) bool {
	pos, _ := t.Get(r.SyncStatusPath(host))
	size, _ := t.Get(r.SizePath())
	return macro.Number(pos) < macro.Number(size)
}

// closeDevice applies a batch that closes the device, and waits until it is closed. Before that it stops the services that marsadm
// manages. Any other user of the device is an error.
func (j *job) closeDevice(ctx context.Context, batch []op) error {
	act := func(moving bool) error {
		if !(j.opt.dryRun && moving) {
			if err := j.awaitUnused(ctx, j.host); err != nil {
				return err
			}
		}
		return j.apply(batch)
	}
	want, _ := j.tree.Get(j.r.SystemdWantPath())
	if want != j.host {
		if err := act(false); err != nil {
			return err
		}
		return j.awaitDetached(ctx)
	}
	if err := j.withServices(ctx, symlinktree.NoHost, j.host, act); err != nil {
		return err
	}
	return j.warnServicesStopped(j.awaitDetached(ctx), want)
}

func detach(ctx context.Context, j *job) error {
	batch, _ := planSetSwitch(j.tree.Snapshot(), j.r, j.host, symlinktree.SwitchAttach, false, false)
	return j.closeDevice(ctx, batch)
}

func down(ctx context.Context, j *job) error {
	return j.closeDevice(ctx, planSwitches(j.r, j.host, false))
}

// awaitAttached waits until the disk is open. Without marsd it returns an error: the switch is set, but the disk is not open.
func (j *job) awaitAttached(ctx context.Context) error {
	if j.forced() || j.opt.noWait {
		return nil
	}
	if err := j.needDaemon(ctx); err != nil {
		return switchIsSet(err)
	}
	keys := []string{"err-attach", "err-transition", "err-disk"}
	attached := []linkIs{{path: j.r.ActualPath(j.host, "is-attached"), want: "1"}}
	warnAt, warned := j.env.Clock().Add(warnDelay), false
	err := j.await(ctx, j.where(), "the disk is attached", []string{j.r.ActualDir(j.host)}, func(t *symlinktree.Snapshot) (bool, string) {
		missing := unmet(t, attached)
		if missing == "" || warned {
			return missing == "", missing
		}
		if reasons := j.reasons(t, keys); len(reasons) > 0 && j.env.Clock().After(warnAt) {
			j.warn("%s: waiting while marsd tries again: %s", j.where(), strings.Join(reasons, "; "))
			warned = true
		}
		return false, missing
	})
	return j.explain(err, keys...)
}

// warnDelay is how long a command waits before it shows a failure of marsd, which can be over already.
const warnDelay = 2 * time.Second

func (j *job) awaitDetached(ctx context.Context) error {
	if j.forced() || j.opt.noWait {
		return nil
	}
	if runs, err := j.findDaemon(ctx); err != nil {
		return switchIsSet(err)
	} else if !runs {
		j.warn("marsd is not running on %s: the switch counts from its next start", j.node)
		return nil
	}
	links := []linkIs{}
	for _, name := range []string{"is-attached", "if-on", "is-replaying", "is-syncing"} {
		links = append(links, linkIs{path: j.r.ActualPath(j.host, name), want: "0"})
	}
	if err := j.awaitLinks(ctx, "the disk is closed", links...); err != nil {
		return err
	}
	if !j.opt.dryRun {
		j.env.SyncAll()
	}
	return nil
}

// switchIsSet adds to the error of needDaemon that the command has set its switch.
func switchIsSet(err error) error {
	var r *Refusal
	if errors.As(err, &r) {
		r.Hint += "; the switch is set and counts from then on"
	}
	return err
}

// explain adds to a time-out the reasons that marsd reports.
func (j *job) explain(err error, keys ...string) error {
	t, ok := err.(*timeoutError)
	if !ok {
		return err
	}
	for _, text := range j.reasons(j.tree, keys) {
		t.last += "; marsd says: " + text
	}
	return t
}

// reasons returns the texts of the messages with these keys that marsd has published.
func (j *job) reasons(t status.Tree, keys []string) (texts []string) {
	for _, k := range keys {
		if text := status.MessageText(t, j.r.ActualPath(j.host, "msg-"+k)); text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}
