package setup

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/cluster"
	"mars/cluster/command/control"
	"mars/cluster/controller"
	"mars/cluster/model/refusal"
	"mars/internal/format/conf"
	"mars/internal/sys/wait"
	"mars/internal/testkit/testutil"
)

// host is a machine with a real node, and with a model of LVM, mounts and systemd.
type host struct {
	control.Observer
	t                  *testing.T
	name, dir, address string
	env                control.Env
	dryRun             bool
	consent            func(string) bool
	fail               func(point string) bool // before and after each step and each program that changes something

	volume           []string // the name and the tags of the logical volume
	poolMount        string   // the type and the options of the file system of the pool
	hasFS, hasData   bool
	signature        string        // of its content
	ahead            time.Duration // of the clock of marsd
	mounted, enabled bool
	timerRuns        bool
	stop             func()        // nil: marsd does not run
	allowed          []string      // by the last marsd
	notifies         notifications // likewise
	changes          int

	mu   sync.Mutex
	said []string
}

const ownFstab = "# of the administrator\n/dev/sda2 none swap sw 0 0" // without a last newline

func newHost(t *testing.T, name string) *host {
	h := &host{t: t, name: name, dir: testutil.MemoryDir(t), address: testutil.Loopback(), fail: func(string) bool { return false }}
	h.write("fstab", ownFstab)
	h.write("marsd.conf", h.ownSettings())
	must(t, os.Mkdir(h.path("mars"), 0o755))
	h.env = control.Env{Getenv: func(string) string { return "" }, Settings: h.path("marsd.conf"), Poll: 2 * time.Millisecond,
		Hostname:     func() (string, error) { return name, nil },
		Addresses:    func() ([]string, error) { return []string{"192.0.2.1", "192.0.2.2", "2001:db8::1"}, nil },
		Lookup:       func(context.Context, string) ([]string, error) { return nil, new(net.DNSError) },
		IsMountPoint: func(dir string) (bool, error) { return h.mounted && dir == h.path("mars"), nil },
	}.WithDefaults()
	t.Cleanup(h.stopDaemon)
	return h
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err, "; ", refusal.Hint(err))
	}
}

func (h *host) ownSettings() string {
	return "root = " + h.path("mars") + "\r\nsecret = " + h.path("secret") + "\r\nbind = " + h.address + " # mine"
}

func (h *host) path(name string) string { return filepath.Join(h.dir, name) }
func (h *host) write(name, text string) { must(h.t, os.WriteFile(h.path(name), []byte(text), 0o600)) }

func (h *host) read(name string) string {
	text, err := readIfExists(h.path(name))
	must(h.t, err)
	return string(text)
}

func (h *host) Confirm([]string) error { return nil }

func (h *host) Notify(_ *control.Session, kind control.Kind, text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if kind == control.Info || kind == control.Warning || kind == control.Planned {
		h.said = append(h.said, text)
	}
}

func (h *host) newRun(o Options) (*run, error) {
	options := control.DefaultOptions()
	options.DryRun, options.Timeout, o.Valid, h.said = h.dryRun, testutil.Extended(time.Minute), time.Hour, nil
	s := control.New("setup", options, h.env, h)
	s.Prompt = h.consent
	return newRun(s, o, machine{output: h.output, synchronised: func() bool { return true }, fstab: h.path("fstab"), modules: h.dir,
		peerTimeout: testutil.Extended(time.Second)})
}

var errInjected = errors.New("injected failure")

func (h *host) failing(point string, do func() error) error {
	if h.fail("before " + point) {
		return errInjected
	}
	if err := do(); err != nil || !h.fail("after "+point) {
		return err
	}
	return errInjected
}

func (h *host) setup(o Options) error {
	r, err := h.newRun(o)
	if err != nil {
		return err
	}
	steps := r.steps()
	for i, st := range steps {
		if st.act != nil {
			steps[i].act = func(ctx context.Context) error {
				return h.failing("step "+string(rune('a'+i)), func() error { return st.act(ctx) })
			}
		}
	}
	return r.carryOut(h.t.Context(), steps)
}

// token returns the last invitation that setup has printed.
func (h *host) token() string {
	_, line, _ := strings.CutLast(strings.Join(h.said, "\n"), "MARS_TOKEN=")
	token, _, _ := strings.Cut(line, " ")
	return token
}

func succeedsIf(ok bool) error {
	if !ok {
		return errors.New("exit status 1")
	}
	return nil
}

func (h *host) output(_ context.Context, line ...string) (string, error) {
	switch command := line[0] + " " + line[1]; command {
	case "lvm vgs":
		return "107374182400", succeedsIf(slices.Contains(line, "vg0"))
	case "wipefs --no-act":
		return h.signature, nil
	case "lvm lvs":
		if slices.Contains(line, "segtype") {
			kind, exists := map[string]string{"vg0/thin": "thin-pool", "vg0/home": "linear"}[line[len(line)-1]]
			return kind, succeedsIf(exists)
		}
		return "home,\n  " + strings.Join(h.volume, ","), nil
	case "findmnt --mtab":
		return h.poolMount, nil
	case "modprobe --dry-run":
		return "", succeedsIf(false)
	case "ss -Htn", "systemctl show-environment":
		return "one line", nil
	case "systemctl is-enabled":
		return "", succeedsIf(h.enabled)
	case "systemctl is-active":
		return "", succeedsIf((line[2] == unit && h.stop != nil) || (line[2] == timer && h.timerRuns))
	case "lvm lvchange":
		return "", h.failing(line[2], func() error { return h.change(line) })
	default:
		return "", h.failing(command, func() error { return h.change(line) })
	}
}

func (h *host) change(line []string) error {
	h.changes++
	switch last := line[len(line)-1]; line[0] + " " + line[1] {
	case "lvm lvcreate":
		if h.volume != nil {
			return os.ErrExist
		}
		for _, word := range line {
			if key, value, _ := strings.Cut(word, "="); key == "--name" || key == "--addtag" {
				h.volume = append(h.volume, value)
			}
		}
	case "lvm lvchange":
		h.volume = slices.DeleteFunc(h.volume, func(tag string) bool { return line[2] == "--deltag="+tag })
	case "mkfs.ext4 -q":
		h.hasFS, h.signature = true, "ext4 "+mark
		if h.hasData {
			h.t.Errorf("%s has data, and is formatted", last)
		}
		if strings.HasPrefix(last, h.dir) {
			return os.WriteFile(last, append(make([]byte, labelOffset), line[slices.Index(line, "-L")+1]...), 0o600)
		}
	case "mount " + h.path("mars"):
		if h.mounted || !h.hasFS || h.stop != nil {
			return errors.New("it is mounted, has no file system, or marsd uses the directory")
		}
		h.mounted, h.hasData = true, true
	case "systemctl enable":
		h.enabled = true
	case "systemctl start":
		h.timerRuns = true
	case "systemctl stop":
		h.stopDaemon()
	case "systemctl restart", "systemctl reload-or-restart":
		h.stopDaemon()
		h.startDaemon()
	}
	return nil
}

func (h *host) stopDaemon() {
	if h.stop != nil {
		h.stop()
		h.stop = nil
	}
}

// startDaemon gives the node a directory in the place of its volume group.
func (h *host) startDaemon() {
	text, _, _ := strings.Cut(h.read("marsd.conf"), "\nnotify")
	text, allowed, _ := strings.Cut(text, "allow-services =")
	_, text, _ = strings.Cut(text, "\npools = ")
	h.allowed = strings.Fields(strings.ReplaceAll(allowed, "allow-services =", ""))
	pools, err := conf.AppendPools(nil, strings.NewReplacer("lvm=vg0", "dir="+h.dir, conf.ThinPool+"=vg0/thin", "dir="+h.dir).Replace(text))
	must(h.t, err)
	c := cluster.DefaultConfig(h.path("mars"), h.name)
	c.Bind, c.SecretFile, c.NBDDir, c.Log = h.address, h.path("secret"), h.path("run"), slog.New(slog.DiscardHandler)
	c.Scan, c.Heartbeat, c.RetryMin, c.RetryMax = 50*time.Millisecond, 100*time.Millisecond, 20*time.Millisecond, 200*time.Millisecond
	c.AllowServices = h.allowed
	h.notifies, err = (&run{settings: settings{file: h.path("marsd.conf")}}).readNotifications()
	must(h.t, err)
	c.Notify, c.NotifyHeartbeat = h.notifies.Words, h.notifies.Heartbeat
	c.NotifyDelay = time.Hour // so that no mail is sent
	c.Now = func() time.Time { return time.Now().Add(h.ahead) }
	node, err := cluster.NewNode(c)
	must(h.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		defer cancel()
		if err := node.Run(ctx); err != nil && ctx.Err() == nil {
			h.t.Error(err)
		}
	})
	running.Go(func() {
		if wait.For(ctx, node.Ready()) == nil {
			settings := controller.Maintenance{Pools: pools, AliveWindow: c.AliveWindow}
			controller.RunMaintenance(ctx, controller.Node{Tree: node.Tree(), Log: c.Log}, settings)
		}
	})
	h.stop = func() { cancel(); running.Wait() }
	select {
	case <-node.Ready():
	case <-node.Waiting():
	case <-ctx.Done():
	}
}
