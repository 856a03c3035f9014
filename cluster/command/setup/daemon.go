package setup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/symlinktree"
)

const (
	unit, timer = "marsd.service", "mars-cron.timer"
	poolName    = "main"
	seeJournal  = "journalctl -u marsd has the cause"
)

// settings are those of marsd, as they were before the setup.
type settings struct {
	file    string
	values  map[string]string
	pools   []conf.Pool
	allowed []string // the words of all lines allow-services
}

// readSettings refuses a session about another node than the one that systemd starts.
func (r *run) readSettings() error {
	env := r.out.Env
	r.settings = settings{file: env.SettingsFile(), values: make(map[string]string)}
	lines, err := conf.ReadFile(r.settings.file)
	if err != nil {
		return refusal.New("install the package, and run setup as root", "read the settings of marsd: %v", err)
	}
	for _, l := range lines {
		r.settings.values[l.Name] = l.Value
		if l.Err == nil && l.Name == "pools" {
			r.settings.pools, l.Err = conf.AppendPools(r.settings.pools, l.Value)
		}
		if l.Name == conf.AllowanceSetting {
			r.settings.allowed = append(r.settings.allowed, input.Words(l.Value)...)
		}
		if l.Err != nil {
			return refusal.New("correct that line"+thenRepeat, "%s:%d: %v", r.settings.file, l.Number, l.Err)
		}
	}
	env.Getenv = func(string) string { return "" }
	env.Settings = r.settings.file
	ours, theirs := identityOf(r.out), identityOf(control.New("", control.Options{}, env, nil))
	for _, name := range []string{"root", "node", "secret"} {
		if ours[name] != theirs[name] {
			return refusal.New(fmt.Sprintf("set %s in %s, and not by an option or a variable", name, r.settings.file),
				"marsd would use the %s %s, and this command %q", name, theirs[name], ours[name])
		}
	}
	r.root, r.node = ours["root"], ours["node"]
	return nil
}

func identityOf(s *control.Session) map[string]string {
	root, _ := control.RootDir(s.Env, s.Root)
	node, _ := control.NodeName(s.Env, s.Node) // Open reports that error
	secret, _ := ops.SecretSource(s)
	return map[string]string{"root": filepath.Clean(root), "node": node, "secret": secret}
}

func needsPlace() error {
	return refusal.Usage("setup needs one place for the disks: --vg GROUP, or --dir DIRECTORY")
}

// choosePool prefers a pool that the settings have in the same place.
func (r *run) choosePool() (err error) {
	known := r.settings.pools
	switch {
	case r.Group != "" && r.Dir != "", r.Group+r.Dir == "" && len(known) == 0:
		return needsPlace()
	case r.Dir != "":
		r.pool, err = newPool(conf.DirPool, r.Dir, cmp.Or(r.Site, r.node))
	case strings.Contains(r.Group, "/"):
		r.pool, err = newPool(conf.ThinPool, r.Group, cmp.Or(r.Site, r.node))
	case r.Group != "":
		r.pool, err = newPool(conf.LVMPool, r.Group, cmp.Or(r.Site, r.node))
	default:
		r.pool = known[0]
	}
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(known, r.samePlace); i >= 0 {
		r.pool = known[i]
	}
	for _, p := range known {
		otherSite := r.Site != "" && input.Lookup(p.Labels, "site") != r.Site
		if p.Name == r.pool.Name && (!r.samePlace(p) || otherSite) {
			return refusal.Exists.New("give its place and site, or edit that line", "%s has the pool %q already", r.settings.file, p)
		}
	}
	if strings.HasPrefix(r.pool.Place+"/", r.root+"/") {
		return refusal.Usage("the directory of the pool must be outside of %s", r.root)
	}
	if group, _, _ := strings.Cut(r.pool.Place, "/"); group != "" {
		r.volume = logicalVolume{r.machine, group}
	} else {
		r.volume = imageFile{r.machine, r.pool.Place}
	}
	return nil
}

func (r *run) samePlace(p conf.Pool) bool { return p.Place == r.pool.Place }

func newPool(kind, place, site string) (conf.Pool, error) {
	if strings.ContainsAny(place+site, ",#") || strings.ContainsFunc(place+site, unicode.IsSpace) {
		return conf.Pool{}, refusal.Usage("the place and the site of a pool cannot contain a blank, a comma or #")
	}
	list, err := conf.AppendPools(nil, fmt.Sprintf("%s %s=%s site=%s", poolName, kind, place, site))
	if err != nil {
		return conf.Pool{}, refusal.Usage("%v", err)
	}
	return list[0], nil
}

func (r *run) inspectPool(ctx context.Context) (string, error) {
	if slices.ContainsFunc(r.settings.pools, r.samePlace) {
		return "", nil
	}
	if r.pool.Kind == conf.ThinPool {
		if kind, err := r.output(ctx, "lvm", "lvs", "--noheadings", "-o", "segtype", r.pool.Place); kind != "thin-pool" {
			return "", refusal.NotFound.New("lvcreate --thinpool makes one", "%s is no thin pool: %v", r.pool.Place, cmp.Or[any](err, kind))
		}
	}
	return fmt.Sprintf(`add "pools = %s" to %s`, r.pool, r.settings.file), nil
}

func (r *run) addPool(context.Context) error {
	if r.pool.Kind == conf.DirPool {
		if err := os.MkdirAll(r.pool.Place, 0o700); err != nil {
			return err
		}
	}
	return appendLine(r.settings.file, "pools = "+r.pool.String())
}

func (r *run) inspectDaemon(ctx context.Context) (string, error) {
	if err := r.call(ctx, "systemctl", "show-environment"); err != nil {
		return "", refusal.New("without systemd, start marsd yourself, and use create-cluster or join-cluster", "%v", err)
	}
	if _, err := os.Stat(r.secretFile()); err != nil && r.inCluster() { // the volume has outlasted the operating system
		return "", refusal.New(fmt.Sprintf("restore the directory of the secret; or empty %s, which loses its logs and its recovery window", r.root)+thenRepeat,
			"%s has a cluster, whose secret is missing: %v", r.root, err)
	}
	_, done := r.offer(r.s.Tree.Snapshot())
	for _, u := range []string{unit, timer} {
		done = done && r.call(ctx, "systemctl", "is-enabled", u) == nil && r.call(ctx, "systemctl", "is-active", u) == nil
	}
	if done && r.daemonHasAllowance() {
		return "", nil
	}
	return "run marsd with these settings, now and at boot", nil
}

func (r *run) startDaemon(ctx context.Context) error {
	start := "reload-or-restart" // it keeps the devices
	if !r.inCluster() {
		start = "restart"
		if err := os.Chmod(r.root, 0o700); err != nil { // the logs have the data of all resources
			return err
		}
	}
	for _, line := range [][]string{{"systemctl", "enable", unit, timer}, {"systemctl", start, unit}, {"systemctl", "start", timer}} {
		if err := r.call(ctx, line...); err != nil {
			return refusal.Failed.New(seeJournal+thenRepeat, "%v", err)
		}
	}
	return nil
}

// offer returns the pool as marsd has published it, if that has the present labels.
func (r *run) offer(t *symlinktree.Snapshot) (pool.Offer, bool) {
	o, ok := pool.OfferOf(t, r.node, r.pool.Name)
	return o, ok && conf.PoolLabelText(o.Labels) == conf.PoolLabelText(r.pool.Labels)
}

func (r *run) inspectOffer(context.Context) (string, error) {
	if o, ok := r.offer(r.s.Tree.Snapshot()); ok && o.Problem == "" {
		return "", nil
	}
	return "wait until marsd offers the pool " + r.pool.Name, nil
}

func (r *run) awaitOffer(ctx context.Context) error {
	return r.s.Await(ctx, r.node, "the pool works", nil, func(t *symlinktree.Snapshot) (bool, string) {
		o, ok := r.offer(t)
		return ok && o.Problem == "", cmp.Or(o.Problem, seeJournal)
	})
}
