package setup

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store/storetest"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// failEverywhere repeats setup, and lets each run fail at the first point that has not failed yet. It returns their
// number.
func (h *host) failEverywhere(o Options) int {
	failed, never := make(map[string]bool), h.fail
	defer func() { h.fail = never }()
	h.fail = func(point string) bool {
		first := !failed[point]
		failed[point] = true
		return first
	}
	for {
		before := len(failed)
		if err := h.setup(o); len(failed) == before {
			must(h.t, err)
			return before
		} else if refusal.Hint(err) == "" {
			h.t.Fatalf("a failure gives %v, without a hint", err)
		}
	}
}

// checkDone demands one more line in each file, and that a repetition changes nothing.
func (h *host) checkDone(o Options) {
	h.t.Helper()
	h.changes, h.consent = 0, func(string) bool { return false }
	if err := h.setup(o); err != nil || h.changes > 0 || !h.mounted || !h.enabled || !h.timerRuns {
		h.t.Errorf("%s is not set up: %v, %q", h.name, err, h.said)
	}
	for name, own := range map[string]string{"fstab": ownFstab, "marsd.conf": h.ownSettings()} {
		if added, kept := strings.CutPrefix(h.read(name), own+"\n"); !kept || strings.Count(added, "\n") != 1 {
			h.t.Errorf("%s of %s has\n%s", name, h.name, h.read(name))
		}
	}
	h.consent = nil
}

func (h *host) target() archive.Named {
	named, err := archive.Targets{FS: vfs.OS, Dir: h.dir, Node: h.name}.Read(defaultTarget)
	must(h.t, err)
	return named
}

func names(err error, want string) bool {
	return err != nil && slices.ContainsFunc(refusal.Split(err), func(e error) bool { return strings.Contains(e.Error()+"; "+refusal.Hint(e), want) })
}

func (h *host) refuses(o Options, want string) {
	h.t.Helper()
	if err := h.setup(o); !names(err, want) {
		h.t.Errorf("got %v (%s), want a refusal with %q", err, refusal.Hint(err), want)
	}
}

// invited returns a node, a machine that it has invited, and the options of that.
func invited(t *testing.T) (a, b *host, join Options) {
	t.Parallel()
	a, b = newHost(t, "hosta"), newHost(t, "hostb")
	must(t, a.setup(Options{Group: "vg0", Invite: []string{"hostb"}}))
	return a, b, Options{Group: "vg0", Join: a.token()}
}

func TestNewClusterAdmitsOnlyInvitedNodes(t *testing.T) {
	a, b, join := invited(t)
	link := a.path("mars/" + schema.TokenRequired.Path)
	if value, err := os.Readlink(link); value != "1" {
		t.Fatalf("a new cluster has token-required %q: %v", value, err)
	}
	must(t, b.setup(join))
	b.stopDaemon()
	a.stopDaemon()
	must(t, os.Remove(link)) // as in a cluster of version 0.7
	must(t, a.setup(Options{}))
	if value, err := os.Readlink(link); err == nil {
		t.Errorf("an existing cluster has got token-required %q", value)
	}
}

func TestImageOnNetworkStorage(t *testing.T) {
	for mount, want := range map[string]bool{"xfs rw": false, "xfs rw,_netdev": true, "nfs4 rw": true, "autofs rw\ncifs rw": true} {
		h := newHost(t, "hosta")
		h.poolMount = mount
		h.write("mars-root.img", "")
		fields, err := imageFile{machine{output: h.output}, h.dir}.prepare(t.Context())
		if err != nil || strings.Contains(fields, "_netdev") != want {
			t.Errorf("on %q, the line ends with %q: %v", mount, fields, err)
		}
	}
}

func TestRepeatAfterEachFailure(t *testing.T) {
	t.Parallel()
	a, b := newHost(t, "hosta"), newHost(t, "hostb")
	a.startDaemon() // as the package does
	first := Options{Group: "vg0", Site: "east", Invite: []string{"hostb=west"},
		Archive: ops.ArchiveTarget{Name: a.path("archive"), NoEncryption: true}}
	points := a.failEverywhere(first)
	second := Options{Dir: b.path("srv/pool"), LogSize: minRootSize, Site: "west", Join: a.token()}
	points += b.failEverywhere(second)
	t.Logf("%d failures", points)
	a.checkDone(first)
	b.env.Now = func() time.Time { return time.Now().Add(2 * time.Hour) } // the token is used, and has expired
	b.checkDone(second)
	if got := b.target().Address; got != first.Archive.Name {
		t.Errorf("hostb has the target %q", got)
	}

	// The volume has data now, and is used again if the machine has lost its line.
	a.stopDaemon()
	a.write("fstab", ownFstab)
	must(t, cmp.Or(os.RemoveAll(a.path("mars")), os.Mkdir(a.path("mars"), 0o700)))
	a.mounted = false
	must(t, a.setup(Options{}))
}

func TestJoinWithUsedToken(t *testing.T) {
	a, b, join := invited(t)
	b.fail = func(point string) bool { return point == "after systemctl start" }
	b.refuses(join, errInjected.Error())
	b.fail = a.fail

	// marsd redeems the token for a command that is killed then.
	r, err := b.newRun(join)
	must(t, err)
	must(t, r.open(rules.Access{NoCluster: true}))
	_, err = r.s.Request(schema.RedeemRequest.Of(b.name).To(schema.Probe{Peer: a.name, Addr: a.address, Token: r.invitation.Token}))
	must(t, err)
	must(t, r.s.Await(t.Context(), "", "the token is used", []string{schema.OrdersDir.Path},
		func(*symlinktree.Snapshot) (bool, string) { return r.redeemed(), "" }))

	newHost(t, "hostb").refuses(join, "marsadm setup --invite hostb")
	must(t, a.setup(Options{Invite: []string{"hostb"}})) // the first token is void now
	must(t, b.setup(join))
	b.checkDone(join)
}

func TestRefusalsChangeNothing(t *testing.T) {
	_, _, join := invited(t)
	shift := func(by time.Duration) func(*host, *Options) {
		return func(h *host, _ *Options) { h.env.Now = func() time.Time { return time.Now().Add(by) } }
	}
	inDir := func(h *host, o *Options) { o.Group, o.Dir = "", h.dir }
	for want, prepare := range map[string]func(*host, *Options){
		"/dev/vg0/mars exists":   func(h *host, _ *Options) { h.volume, h.hasData = []string{"mars", "other"}, true },
		"mars-root.img exists":   func(h *host, o *Options) { inDir(h, o); h.write("mars-root.img", strings.Repeat("x", 4096)) },
		"a mount would hide":     func(h *host, _ *Options) { h.write("mars/notes", "x") },
		"and not mounted":        func(h *host, o *Options) { inDir(h, o); h.write("fstab", "/dev/sdb "+h.dir+"/ xfs\n") },
		"vgs lists":              func(_ *host, o *Options) { o.Group = "vg1" },
		"vg0/home is no thin":    func(_ *host, o *Options) { o.Group = "vg0/home" },
		"vg0/none is no thin":    func(_ *host, o *Options) { o.Group = "vg0/none" },
		"is for a bucket":        func(h *host, o *Options) { o.Archive = ops.ArchiveTarget{Name: h.path("t"), MaxLock: new(time.Hour)} },
		"without encryption":     func(h *host, o *Options) { o.Archive = ops.ArchiveTarget{Name: h.path("t")} },
		"are free":               func(_ *host, o *Options) { o.LogSize = 1 << 40 },
		"one place":              func(_ *host, o *Options) { o.Group = "" },
		"must be outside":        func(h *host, o *Options) { o.Group, o.Dir = "", h.path("mars/pool") },
		"cannot contain a blank": func(_ *host, o *Options) { o.Invite = []string{"hostc=far west"} },
		"edit that line":         func(h *host, _ *Options) { h.write("marsd.conf", h.ownSettings()+"\npools = main lvm=vg1") },
		"need --archive":         func(_ *host, o *Options) { o.Archive.KeyFile = "writer.key" },
		"copy the whole line":    func(_ *host, o *Options) { o.Join = o.Join[:len(o.Join)-4] },
		"is for hostb":           func(h *host, _ *Options) { h.write("marsd.conf", h.ownSettings()+"\nnode = hostc") },
		"behind that of hosta":   shift(-time.Hour),
		"ahead of that of hosta": shift(2 * time.Hour),
		"not confirmed":          func(h *host, _ *Options) { h.consent = func(string) bool { return false } },
		"set node in": func(h *host, _ *Options) {
			h.env.Getenv = func(name string) string { return map[string]string{"MARS_NODE": "x"}[name] }
		},
		"7778 (TCP) from hostb to hosta": func(h *host, _ *Options) {
			h.env.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ETIMEDOUT }
		},
		"free that port": func(h *host, _ *Options) {
			l, err := net.Listen("tcp", h.address+":7778")
			must(t, err)
			t.Cleanup(func() { l.Close() })
		},
	} {
		h, o := newHost(t, "hostb"), join
		prepare(h, &o)
		files := h.read("fstab") + h.read("marsd.conf")
		h.refuses(o, want)
		if h.changes > 0 || files != h.read("fstab")+h.read("marsd.conf") {
			t.Errorf("%s: the machine has changed", want)
		}
	}
}

func TestDryRun(t *testing.T) {
	h := newHost(t, "hosta")
	h.dryRun = true
	must(t, h.setup(Options{Group: "vg0", Invite: []string{"hostb"}}))
	for _, want := range []string{"install its module nbd", "GiB (a tenth of the free space), for 2.8 hours", "would invite hostb at site hostb"} {
		if !strings.Contains(fmt.Sprint(h.said), want) || h.changes > 0 || h.read("fstab") != ownFstab {
			t.Errorf("%d changes, and the plan %q; want %q", h.changes, h.said, want)
		}
	}
}

func TestFileSystemOfTheAdministrator(t *testing.T) {
	_, b, join := invited(t)
	fstab := "LABEL=logs\t" + b.path("mars") + "/ xfs defaults\n"
	b.write("fstab", fstab)
	b.volume, b.hasFS, b.hasData = []string{"mars"}, true, true
	must(t, b.setup(Options{Group: "vg0"}))
	if !b.mounted || b.read("fstab") != fstab {
		t.Errorf("mounted: %v, with\n%s", b.mounted, b.read("fstab"))
	}
	b.refuses(join, "another cluster")
	must(t, os.Remove(b.path("secret")))
	b.refuses(Options{}, "secret is missing")
}

func TestVolumeFinishedByHand(t *testing.T) {
	t.Parallel()
	h := newHost(t, "hosta")
	h.volume, h.hasFS, h.hasData, h.signature = []string{"mars", mark, unformattedTag}, true, true, "xfs"
	h.refuses(Options{Group: "vg0"}, "not from setup: xfs")
	h.signature = "ext4  " + mark
	must(t, h.setup(Options{Group: "vg0"}))
}

// The logs get a thick volume, which a full thin pool cannot stop.
func TestSetupWithThinPool(t *testing.T) {
	t.Parallel()
	h := newHost(t, "hosta")
	must(t, h.setup(Options{Group: "vg0/thin", Invite: []string{"hostb"}}))
	got := fmt.Sprint(h.said, h.read("fstab"), h.read("marsd.conf"))
	for _, want := range []string{"--vg vg0/thin ", "thin=vg0/thin site=hosta\n", "/dev/vg0/mars " + h.path("mars") + " ext4 x-systemd.before=" + unit + ",nofail"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in\n%s", want, got)
		}
	}
	h.checkDone(Options{Group: "vg0/thin"})
}

func TestSetupNamesFastClock(t *testing.T) {
	_, b, join := invited(t)
	b.ahead, b.env.Now = 10*time.Minute, func() time.Time { return time.Now().Add(b.ahead) }
	testutil.WaitFor(t, time.Minute, "setup names the clock", func() bool {
		return b.setup(join) == nil && strings.Contains(fmt.Sprint(b.said), "ahead of that of hosta: on the node with the wrong clock, run "+setClock)
	})
}

func TestNodeThatPeersCannotReach(t *testing.T) {
	a, b, join := invited(t)
	must(t, a.setup(Options{Invite: []string{"hostc"}}))
	must(t, newHost(t, "hostc").setup(Options{Group: "vg0", Join: a.token()}))
	join.Address = b.address + ":7787"
	testutil.WaitFor(t, time.Minute, "setup names the port", func() bool {
		err := b.setup(join)
		return names(err, "7788 (TCP) from hosta to hostb") && names(err, "from hostc to hostb")
	})
	join.Address = b.address
	testutil.WaitFor(t, time.Minute, "--ip repairs that", func() bool { return b.setup(join) == nil })
}

// marsd has only just received the last heartbeat of hostb, as after a join.
func TestDeadPeerGivesWarning(t *testing.T) {
	t.Parallel()
	h := newHost(t, "hosta")
	must(t, h.setup(Options{Group: "vg0"}))
	r, err := h.newRun(Options{})
	must(t, err)
	must(t, r.open(rules.Access{}))
	must(t, os.Mkdir(h.path("mars/"+schema.HostStatusDir.Of("hostb").Path), 0o755))
	must(t, r.s.Tree.Set(schema.Address.Of("hostb").To(testutil.Loopback())))
	must(t, r.s.Tree.Set(schema.Time.Of("hostb").To(r.s.Tree.Clock().Now())))

	must(t, h.setup(Options{}))
	if said := fmt.Sprint(h.said); !strings.Contains(said, "hosta cannot reach hostb") {
		t.Errorf("no warning in %s", said)
	}
}

func TestClosedPortOfRunningPeer(t *testing.T) {
	_, b, join := invited(t)
	must(t, b.setup(join))
	b.env.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ETIMEDOUT }
	testutil.WaitFor(t, time.Minute, "setup fails", func() bool { return names(b.setup(Options{}), "hostb cannot reach hosta") })
}

func TestOnlyFirstSetupWarnsOfDriver(t *testing.T) {
	t.Parallel()
	h := newHost(t, "hosta")
	for i, o := range []Options{{Group: "vg0"}, {Invite: []string{"hostb"}}, {AllowServices: []string{"/srv/db"}}} {
		must(t, h.setup(o))
		if warned := strings.Contains(fmt.Sprint(h.said), "no driver"); warned != (i == 0) {
			t.Errorf("setup with %+v says %q", o, h.said)
		}
	}
}

func TestFindAddress(t *testing.T) {
	for _, c := range []struct{ own, named, bind, want string }{
		{"192.0.2.1 2001:db8::1", "127.0.1.1", "", "192.0.2.1"},
		{"192.0.2.1 192.0.2.2", "192.0.2.2", ":8000", "192.0.2.2:8000"},
		{"2001:db8::1", "", "[::]:8000", "[2001:db8::1]:8000"},
		{"192.0.2.1 192.0.2.2", "", "", ""},
		{"", "", "", ""},
	} {
		h := newHost(t, "hosta")
		h.env.Addresses = func() ([]string, error) { return strings.Fields(c.own), nil }
		h.env.Lookup = func(context.Context, string) ([]string, error) { return strings.Fields(c.named), nil }
		h.write("marsd.conf", h.ownSettings()+"\nbind = "+c.bind)
		r, err := h.newRun(Options{Group: "vg0"})
		must(t, err)
		must(t, r.open(rules.Access{ReadOnly: true}))
		if got, err := r.findAddress(t.Context()); got != c.want || (got == "" && !names(err, "--ip")) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

// newRestoreKey stores a new restore key, and returns its path.
func (h *host) newRestoreKey() string {
	key, _, err := archive.NewKey()
	must(h.t, err)
	h.write("restore.key", key)
	return h.path("restore.key")
}

// The line passes a shell, and brings a bucket along. It has no restore key, even if the user has given that.
func TestInvitationBringsTheTarget(t *testing.T) {
	t.Parallel()
	a, b := newHost(t, "hosta"), newHost(t, "hostb")
	bucket, c := storetest.Target, storetest.NewServer(t).Credentials()
	a.write("s3", fmt.Sprintf("AWS_ENDPOINT_URL=%s\nAWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", c.Endpoint, c.ID, c.Secret))
	dir := a.path("it's$HOME")
	must(t, a.setup(Options{Dir: dir, LogSize: minRootSize, Invite: []string{"hostb=west"},
		Archive: ops.ArchiveTarget{Name: bucket, KeyFile: a.newRestoreKey(), CredentialsFile: a.path("s3"), MaxLock: new(time.Hour)}}))
	words, err := exec.Command("sh", "-c", "echo "+a.said[len(a.said)-1]).Output()
	want := "MARS_TOKEN=" + a.token() + " marsadm setup --dir " + dir + " --log-size 64M --site west --join env:MARS_TOKEN\n"
	if err != nil || string(words) != want {
		t.Errorf("a shell reads %q (%v), want %q", words, err, want)
	}
	plain, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(a.token(), invitationPrefix))
	if err != nil || strings.Contains(string(plain), c.Secret) || strings.Contains(string(plain), "-KEY-") {
		t.Errorf("the invitation reveals a secret (%v): %q", err, plain)
	}
	must(t, b.setup(Options{Group: "vg0", Join: a.token()}))
	got := b.target()
	if got.Address != bucket || got.MaxLock != time.Hour ||
		got.Credentials.Secret != c.Secret || got.Key == "" || got.Key != a.target().Key || strings.Contains(got.Key, "AGE-SECRET") {
		t.Errorf("hostb has the target %+v", got)
	}
}

// A machine can have a target from an earlier cluster.
func TestInvitationLeavesAnOwnTarget(t *testing.T) {
	t.Parallel()
	a, b := newHost(t, "hosta"), newHost(t, "hostb")
	must(t, a.setup(Options{Group: "vg0", Invite: []string{"hostb"},
		Archive: ops.ArchiveTarget{Name: a.path("archive"), KeyFile: a.newRestoreKey()}}))
	own := a.target()
	own.Key = ""
	_, err := archive.Targets{FS: vfs.OS, Dir: b.dir, Node: b.name}.Store(t.Context(), defaultTarget, own, time.Now)
	must(t, err)
	must(t, b.setup(Options{Group: "vg0", Join: a.token()}))
	if said := fmt.Sprint(b.said); b.target().Key != "" || strings.Contains(said, "as the target") || !strings.Contains(said, "another address or key") {
		t.Errorf("hostb has the target %+v after %s", b.target(), said)
	}
}

func FuzzInvitation(f *testing.F) {
	f.Add([]byte(`{"peer":"hosta","address":"[::1]:80","token":"t"}` + "\nsealed"))
	f.Fuzz(func(t *testing.T, body []byte) {
		in, err := parseInvitation(invitationPrefix + base64.RawURLEncoding.EncodeToString(append(checksum(body), body...)))
		if err == nil && !endpoint(in.Address).IsValid() {
			t.Errorf("accepted %+v", in)
		}
	})
}

// volumeMutants: the model notices that a volume with data is formatted.
var volumeMutants = mutants.Group{
	Run: "TestVolumeFinishedByHand",
	Mutants: []mutants.Mutant{
		{Name: "a volume with data is formatted", In: "setup.logicalVolume.create", Old: `case content == "":`, New: "case true:"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, volumeMutants)
}
