// Package machine runs services on Linux with systemd. It is the services.Host of a real node.
//
// # Guarantees
//
//   - It mounts, starts and takes only what the node allows.
//   - It stops only units that have its guard, and removes only mounts and virtual IPs that belong to a start of its
//     own.
//   - marsd itself never reads a device or a mounted volume, because that call could wait for marsd. Other programs do.
//
// # Non-guarantees
//
//   - Without a health check, a unit counts as running if systemd says so.
//   - The test of a file system writes nothing, so it can be answered from the cache.
package machine

import (
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"mars/cluster/daemon/services"
	"mars/internal/format/conf"
	"mars/internal/sys/linux"
	"mars/internal/sys/systemd"
	"mars/symlinktree"
)

// NewHost returns the host of a node. A simulation replaces it.
var NewHost = func(cfg services.Config) services.Host { return newHost(cfg, systemd.DefaultConfig()) }

type host struct {
	services.Config
	engine    *systemd.Engine
	units     *unitStates
	procDir   string // of this process, for its mount table
	devDir    string
	bySystemd bool // systemd has started marsd
	storage   *storage
	left      []symlinktree.Resource

	stopDeadline, killInterval time.Duration

	mu        sync.Mutex
	installed map[string][]systemd.File // by resource

	btrfsDrills sync.Map // by resource: a channel that is closed when the drill has unmounted its btrfs
}

func newHost(cfg services.Config, units systemd.Config) *host {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	engine := systemd.New(units)
	h := &host{
		Config: cfg, engine: engine, units: &unitStates{engine: engine}, procDir: linux.OwnMounts, devDir: "/dev",
		bySystemd: os.Getppid() == 1 && os.Getenv("INVOCATION_ID") != "" && engine.Available(),
		installed: engine.Installed(cfg.Root), storage: &storage{list: cfg.Storage},
		stopDeadline: stopDeadline, killInterval: killInterval,
	}
	for res := range h.installed {
		h.left = append(h.left, symlinktree.Resource(res))
	}
	h.removeFormerBoots()
	started, _ := os.ReadDir(h.bootDir()) // it is missing until the first start
	for _, dir := range started {
		h.left = append(h.left, symlinktree.Resource(dir.Name()))
	}
	slices.Sort(h.left)
	h.left = slices.Compact(h.left)
	return h
}

func (h *host) Left() []symlinktree.Resource { return h.left }

func (h *host) RunsTemplates() bool { return h.bySystemd }

func (h *host) For(r symlinktree.Resource) services.Machine { return h.newMachine(r) }

func (h *host) newMachine(r symlinktree.Resource) *machine {
	dir := filepath.Join(h.bootDir(), string(r))
	return &machine{
		host: h, res: r, dir: dir, grown: map[string]int64{}, proven: map[string]bool{}, owners: map[string]bool{},
		network:   &network{allowed: h.Allowed, record: record[ipAddress](filepath.Join(dir, "address"))},
		started:   record[start](filepath.Join(dir, "started")),
		mountTest: make(slot, 1), freezeTest: make(slot, 1),
		checker: &checker{dirs: programDirs(conf.CheckDir)}, types: map[string]string{},
	}
}

// machine is the services.Machine of one resource.
type machine struct {
	*host
	*network
	res     symlinktree.Resource
	dir     string // in bootDir
	started record[start]
	checker *checker

	mountTest, freezeTest slot

	stopped  map[string]bool   // the units that are known to be down because of a stop job
	unloaded bool              // systemd may not have read the installed files
	grown    map[string]int64  // by volume: the size of the device at the last growth since the start
	proven   map[string]bool   // the volumes on which Probe has found a signature since the start
	owners   map[string]bool   // those that are known to exist
	types    map[string]string // by volume: the file system that it had when it was last mounted

	exitCause exitCause
	startedAt time.Time // when this marsd has last begun a start
	demotedAt time.Time // when a look has first seen Target.Demoted

	templatesPrepared string            // the start unit for which the templates were expanded
	templateStart     symlinktree.Stamp // see services.Target; as of the last look
}

// files returns the mount units and guards that the resource has on the machine.
func (m *machine) files() []systemd.File {
	m.host.mu.Lock()
	defer m.host.mu.Unlock()
	return m.installed[string(m.res)]
}

// otherUser returns another resource that has a file for a unit; "" if there is none.
func (m *machine) otherUser(unit string) string {
	m.host.mu.Lock()
	defer m.host.mu.Unlock()
	for res, files := range m.installed {
		if res != string(m.res) && slices.ContainsFunc(files, func(f systemd.File) bool { return f.Unit == unit }) {
			return res
		}
	}
	return ""
}
