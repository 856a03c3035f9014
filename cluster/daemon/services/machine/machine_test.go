package machine

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/cluster/daemon/services"
	"mars/cluster/model/service"
	"mars/cluster/plan"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/sys/systemd"
	"mars/internal/testkit/testutil"
)

// fakeSystemctl keeps the state of each unit in a file, and the only mount in the file mountinfo.
const fakeSystemctl = `#!/bin/sh
cd "${0%/*}"
case $1:$3 in
show:*)
	shift 3
	[ ! -e properties ] || cat properties
	for unit; do
		state=inactive load=not-found
		[ ! -e $unit ] || { read state status <$unit; load=loaded; }
		printf 'LoadState=%s\nActiveState=%s\nResult=exit-code\nExecMainStatus=%s\n\n' $load $state "$status"
	done ;;
start:*.mount) echo mount >>calls; echo "9 1 1:3 / $PWD/srv/db rw - ext4 /dev/null rw" >mountinfo ;;
stop:*.mount) echo unmount >>calls; : >mountinfo ;;
start:mars-*) echo active >$3 ;;
stop:mars-*) echo inactive >$3 ;;
start:*) echo start ${3%.*} >>calls; echo active >$3 ;;
kill:*) echo kill ${4%.*} >>calls; rm -f $4.hangs; [ ! -e $4.hangs-again ] || mv $4.hangs-again $4.hangs ;;
stop:*) [ ! -e $3.hangs ] || exec sleep 1000; echo stop ${3%.*} >>calls; echo inactive >$3 ;;
esac
`

// bench is a machine in a directory. Its service has a mount, and the units a and b.
type bench struct {
	services.Machine
	t      *testing.T
	dir    string
	host   *host
	target services.Target
}

func newBench(t *testing.T) *bench {
	dir, err := os.MkdirTemp("", "machine") // the name of a test can have characters that no mount point has
	b := &bench{t: t}
	b.must(err)
	t.Cleanup(func() { b.must(os.RemoveAll(dir)) })
	b.dir, err = filepath.EvalSymlinks(dir)
	b.must(err)
	b.write("systemctl", fakeSystemctl)
	b.write("units/other", "")
	b.write("mountinfo", "")
	b.write("a.service", "inactive\n")
	b.write("b.service", "inactive\n")
	b.write("ssh.service", "active\n")
	b.target.Devices = map[string]string{"": "/dev/null"}
	b.target.Wish.Volumes = []service.Volume{{Mount: schema.Mount{Path: b.path("srv/db")}}}
	b.target.Wish.Units = []string{"a.service", "b.service"}
	b.restart()
	return b
}

// restart continues as the next marsd.
func (b *bench) restart() {
	allowed, err := conf.ParseAllowance([]string{b.path("srv"), "a", "b", "c", "*.timer"})
	b.must(err)
	b.host = newHost(services.Config{Root: "/mars", RunDir: b.path("run"), Allowed: allowed, HasDriver: true},
		systemd.Config{UnitDir: b.path("units"), AdminDir: b.path("etc"), Systemctl: b.path("systemctl")})
	b.host.procDir = b.path("")
	b.Machine = b.host.For("db")
}

func (b *bench) path(name string) string { return filepath.Join(b.dir, name) }

func (b *bench) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *bench) write(name, text string) {
	b.must(os.MkdirAll(filepath.Dir(b.path(name)), 0o700))
	b.must(os.WriteFile(b.path(name), []byte(text), 0o700))
}

func (b *bench) look() plan.ServiceState {
	b.host.units.expire()
	s, err := b.Look(b.t.Context(), b.target)
	b.must(err)
	return s
}

// Start and Stop are the steps of a service without a virtual IP.
func (b *bench) Start(ctx context.Context, t services.Target) error {
	if _, err := b.Mount(ctx, t); err != nil {
		return err
	}
	return b.StartUnits(ctx, t)
}

func (b *bench) Stop(ctx context.Context, force bool) error {
	mode := plan.StopOrderly
	if force {
		mode = plan.StopFencing
	}
	if err := b.StopUnits(ctx, mode); err != nil {
		return err
	}
	return b.Unmount(ctx, mode)
}

func (b *bench) start() {
	b.must(b.Prepare(b.t.Context(), b.target))
	b.must(b.Start(b.t.Context(), b.target))
}

func (b *bench) expectCalls(want string) {
	b.t.Helper()
	text, _ := os.ReadFile(b.path("calls"))
	b.write("calls", "")
	if got := strings.ReplaceAll(strings.TrimSpace(string(text)), "\n", ", "); got != want {
		b.t.Errorf("calls: %q, want %q", got, want)
	}
}

func TestOrderAcrossRestart(t *testing.T) {
	b := newBench(t)
	b.write("b.service", "active\n") // on the directory below the mount
	b.start()
	b.expectCalls("stop b, mount, start a, start b")
	guard, _ := os.ReadFile(b.path("etc/b.service.d/mars.conf"))
	if !strings.Contains(string(guard), "\nAssertPathIsMountPoint="+b.path("srv/db")+"\n") {
		t.Errorf("the guard is\n%s", guard)
	}

	b.restart()
	if s := b.look(); !s.Prepared || !s.AllUp || s.SpecDiffers || s.DeviceLost || !slices.Contains(b.host.Left(), "db") {
		t.Errorf("the next marsd finds %+v of %v", s, b.host.Left())
	}
	b.must(services.Remove(t.Context(), b))
	b.expectCalls("stop b, stop a, unmount")
	b.restart()
	if left := b.host.Left(); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}

func TestChangesOfStartedService(t *testing.T) {
	type result struct{ died, lostDevice, differs, needsStop bool }
	for name, c := range map[string]struct {
		change func(*bench)
		want   result
	}{
		"failed unit":    {func(b *bench) { b.write("a.service", "failed\n") }, result{died: true}},
		"restarted unit": {func(b *bench) { b.write("a.service", "deactivating\n") }, result{}},
		"lost mount":     {func(b *bench) { b.write("mountinfo", "") }, result{died: true}},
		"new device":     {func(b *bench) { b.target.Devices[""] = "/dev/zero" }, result{lostDevice: true}},
		"no device yet":  {func(b *bench) { b.target.Devices = nil }, result{}},
		"dropped unit":   {func(b *bench) { b.target.Wish.Units = []string{"a.service"} }, result{differs: true, needsStop: true}},
		"other options":  {func(b *bench) { b.target.Wish.Volumes[0].Options = "ro" }, result{differs: true, needsStop: true}},
		"other owner":    {func(b *bench) { b.target.Wish.Volumes[0].Owner = "7" }, result{differs: true}},
		"misspelt unit":  {func(b *bench) { b.target.Wish.Units = []string{"c.service"} }, result{differs: true, needsStop: true}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.start()
			c.change(b)
			s := b.look()
			got := result{s.Died != "", s.DeviceLost, s.SpecDiffers, s.SpecNeedsStop}
			if got != c.want || s.AllUp == got.died {
				t.Errorf("%+v, want %+v", s, c.want)
			}
		})
	}
}

func TestObstaclesPreventAllChanges(t *testing.T) {
	for want, change := range map[string]func(*bench){
		"lacks ssh.service":          func(b *bench) { b.target.Wish.Units[0] = "ssh.service" },
		"lacks /":                    func(b *bench) { b.target.Wish.Volumes[0].Path = b.path("etc") },
		"lacks suid":                 func(b *bench) { b.target.Wish.Volumes[0].Options = "suid" },
		"lacks 192.0.2.10":           func(b *bench) { b.target.Wish.Address = netip.MustParsePrefix("192.0.2.10/24") },
		"c.service is not installed": func(b *bench) { b.target.Wish.Units[0] = "c.service" },
		"owner no-such-user":         func(b *bench) { b.target.Wish.Volumes[0].Owner = "no-such-user" },
		"has the symlink":            func(b *bench) { b.must(os.Symlink("units", b.path("srv"))) },
		"is no directory":            func(b *bench) { b.write("srv", "") },
		"another file system":        func(b *bench) { b.write("mountinfo", "9 1 8:1 / "+b.path("srv/db")+" rw - xfs none rw\n") },
		"resource web uses":          func(b *bench) { b.must(b.host.For("web").Prepare(b.t.Context(), b.target)) },
		"overrides the mount unit":   func(b *bench) { b.write("etc/"+mountUnit(b.target.Wish.Volumes[0]), "") },
	} {
		t.Run(want, func(t *testing.T) {
			b := newBench(t)
			change(b)
			b.must(b.Prepare(t.Context(), b.target))
			for _, err := range []error{asError(b.look().Obstacles), b.Start(t.Context(), b.target)} {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("the obstacle is %v", err)
				}
			}
			b.must(b.Stop(t.Context(), true))
			b.expectCalls("")
		})
	}
}

func TestNestedMountFollowsNoSymlink(t *testing.T) {
	testutil.Program(t, "test")
	b := newBench(t)
	b.start()
	b.expectCalls("mount, start a, start b")
	b.write("srv/db/content", "")
	b.must(os.Symlink(b.path("etc"), b.path("srv/db/var")))
	logs := service.Volume{Name: "logs", Mount: schema.Mount{Path: b.path("srv/db/var/logs")}}
	b.target.Wish.Volumes = append(b.target.Wish.Volumes, logs)
	b.target.Devices["logs"] = "/dev/zero"
	if err := b.Start(t.Context(), b.target); err == nil || !strings.Contains(err.Error(), "must have no symlink") {
		t.Errorf("the start has ended with %v", err)
	}
	b.expectCalls("mount")

	b.must(os.Remove(b.path("srv/db/var")))
	b.start()
	b.expectCalls("mount, mount, start a, start b")
}

func TestFormatSparesSignature(t *testing.T) {
	testutil.Program(t, "wipefs")
	testutil.Program(t, "mkfs.ext4")
	b := newBench(t)
	b.write("image", "")
	b.must(os.Truncate(b.path("image"), 8<<20))
	b.target.Devices[""] = b.path("image")
	b.target.Wish.Volumes[0].Filesystem = conf.Ext4
	b.must(b.Format(t.Context(), b.target, ""))
	if err := b.Format(t.Context(), b.target, ""); err == nil || !strings.Contains(err.Error(), "signature of ext4") {
		t.Errorf("the second format: %v", err)
	}
}

// systemctl stop leaves a unit failed if its program exits with 143. That is no failure of a template.
func TestStoppedTemplateHasNotDied(t *testing.T) {
	for status, died := range map[string]bool{"143": false, "1": true} {
		b := newBench(t)
		b.target = services.Target{Template: "a.service", TemplateNamed: true}
		b.write("a.service", "failed "+status+"\n")
		if s := b.look(); (s.Died != "") != died || s.AnyUp {
			t.Errorf("after exit code %s: %+v", status, s)
		}
	}
}
