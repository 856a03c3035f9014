package cluster

import (
	"bytes"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/cluster/daemon/logs"
	"mars/cluster/daemon/resync"
	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/sys/lists"
	"mars/internal/sys/nbdclient"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/eventfs"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/testutil"
)

// rejoinFS can refuse to save logs, and can stop all changes of names in the middle of a rejoin, as a kill does.
type rejoinFS struct {
	*eventfs.FS
	full, dead atomic.Bool
}

func (f *rejoinFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if filepath.Base(name) == logs.SavingFile && (f.full.Load() || f.dead.Load()) {
		return nil, syscall.ENOSPC
	}
	return f.FS.OpenFile(name, flag, perm)
}

func (f *rejoinFS) Symlink(target, name string, mtime time.Time) error {
	if f.dead.Load() {
		return syscall.EINVAL
	}
	return f.FS.Symlink(target, name, mtime)
}

var rejoinStep = regexp.MustCompile(`/(todo-a/\w.*|resyncing|rejoin|discarded-.*|(resync|syncstatus|replay|skip-check)-a)$`)

// dieAfter stops the changes after a number of steps of the rejoin of a.
func (f *rejoinFS) dieAfter(steps int) {
	done := 0
	f.Notify(func(name string) {
		if rejoinStep.MatchString(name) && (done > 0 || filepath.Base(name) == "resyncing") {
			done++
			if done == steps {
				f.dead.Store(true)
			}
		}
	})
}

// votingTrio has three voters. a is primary of r0, and b its standby.
type votingTrio struct {
	a, b, c *testNode
	files   *rejoinFS // of a
	network *faultnet.Network
}

func newVotingTrio(t *testing.T, prepare func(*testNode)) votingTrio {
	names := []string{"a", "b", "c"}
	nodes := newTestNodes(t, names...)
	x := votingTrio{a: nodes["a"], b: nodes["b"], c: nodes["c"]}
	if network, inFakeTime := networks.Load(t); inFakeTime {
		x.files, x.network = &rejoinFS{FS: x.a.files.(*eventfs.FS)}, network.(*faultnet.Network)
		x.a.cfg.FS = x.files
	}
	for _, name := range names {
		n := nodes[name]
		n.cfg.Heartbeat, n.cfg.Scan, n.cfg.TreePoll = 500*time.Millisecond, time.Second, time.Second
		small(n)
		n.makeDisk('d')
		if prepare != nil {
			prepare(n)
		}
		n.start()
	}
	x.a.create("r0")
	x.b.join("r0", "a")
	x.a.put(schema.Voters.To(schema.VoterGroup{Nodes: names, Founders: names, ID: 1}))
	x.allow("a", "b")
	x.a.awaitStandby(x.b)
	return x
}

func (x votingTrio) allow(standbys ...string) {
	x.a.put(schema.AutoFailover.Of("r0").To(schema.FailoverSettings{Switch: schema.FailoverOn, MaxLoss: time.Minute, To: standbys}))
}

func (x votingTrio) cut(n *testNode, from ...*testNode) {
	ip := func(n *testNode) string { host, _, _ := net.SplitHostPort(n.cfg.Bind); return host }
	x.network.Cut([]string{ip(n)}, lists.Map(from, ip))
}

// loseWrites cuts a off, lets it write 'L' and 'M' to two logs, and returns its client when b has taken over.
func (x votingTrio) loseWrites() *nbdclient.Client {
	client := x.a.device("r0")
	x.a.t.Cleanup(func() { client.Close() })
	x.cut(x.a, x.b, x.c)
	x.a.flushBlock(client, 'L')
	x.a.rotateLog(2)
	x.a.flushBlock(client, 'M')
	x.b.writeAsPrimary('N')
	return client
}

func (n *testNode) flushBlock(c *nbdclient.Client, fill byte) {
	n.t.Helper()
	write(n.t, c, int64(fill)<<16, pattern(fill))
	if err := c.Flush(n.t.Context()); err != nil {
		n.t.Fatal(err)
	}
}

func (n *testNode) writeAsPrimary(fill byte) {
	n.t.Helper()
	c := n.device("r0")
	defer c.Close()
	n.flushBlock(c, fill)
}

func (n *testNode) awaitStandby(standby *testNode) {
	n.t.Helper()
	n.await("has the standby "+standby.name, func() bool {
		record := schema.Role.Of("r0", n.name).Get(n.node.tree)
		return record.HeldBy(n.name) && slices.Contains(failover.StandbyNames(record.Standbys), standby.name)
	})
}

func (n *testNode) rejoinState() schema.RejoinState {
	return schema.Rejoin.Of("r0", n.name).Get(n.node.tree)
}

// awaitRejoin checks that the node gets the disk of the holder, and has saved each lost block once.
func (n *testNode) awaitRejoin(holder *testNode, lost string) {
	n.t.Helper()
	n.await("has rejoined", func() bool {
		return settled(holder, n, "r0") && n.get(schema.Resyncing.Of("r0", n.name).Path) == "" && n.diskSum() == holder.diskSum()
	})
	same, different, _ := strings.Cut(n.get(d0+"verifystatus-"+n.name), ",")
	if compared := (value.LeadingInt(same) + value.LeadingInt(different)) * resync.VerifyUnit; compared > size/8 {
		n.t.Errorf("%s has compared %d bytes", n.name, compared)
	}
	state := n.rejoinState()
	var saved []byte
	for _, file := range state.Files {
		data, _ := os.ReadFile(filepath.Join(n.cfg.Root, d0, file))
		saved = append(saved, data...)
	}
	for _, fill := range []byte(lost) {
		if bytes.Count(saved, pattern(fill)) != 1 {
			n.t.Errorf("%v do not have the lost block %c once", state.Files, fill)
		}
	}
	if state.Bytes != int64(len(saved)) || state.Problem != "" || len(n.discardedLogs()) != len(state.Files) {
		n.t.Errorf("the link rejoin is %+v, with %d bytes in %v", state, len(saved), n.discardedLogs())
	}
}

func (n *testNode) awaitRejoinProblem(text string) {
	n.t.Helper()
	n.await("does not rejoin: "+text, func() bool { return strings.Contains(n.rejoinState().Problem, text) })
	if n.byteAt('L'<<16) != 'L' || n.get(d0+"syncstatus-"+n.name) != fmt.Sprint(size) {
		n.t.Fatal("the replica is discarded")
	}
}

// A deposed primary rejoins under its clients, but only when it has saved its lost writes.
func TestRejoinAfterFailover(t *testing.T) { fakeTime(t, testRejoinAfterFailover) }

func testRejoinAfterFailover(t *testing.T) {
	x := newVotingTrio(t, nil)
	x.a.order("take,s,ro", "taken,")
	a, client := x.a, x.loseWrites()
	x.files.full.Store(true)
	a.put(d0+"todo-a/sync", "0")
	x.network.Heal()
	a.awaitRejoinProblem("paused")
	a.put(d0+"todo-a/sync", "1")
	a.awaitRejoinProblem("no space left")
	x.files.full.Store(false)
	a.awaitRejoin(x.b, "LM")
	x.b.awaitStandby(a)
	if err := client.Read(t.Context(), make([]byte, 4096), 0); err == nil {
		t.Error("an old client can read")
	}
	if s := a.snapshotOf("a", "s"); s.Ended != "" || a.get(schema.Snapshot.Of("r0", "a", "s").Path) == "" {
		t.Errorf("the snapshot has ended: %+v", s)
	}
	for _, file := range a.discardedLogs() {
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	a.awaitLink(d0+"actual-a/rejoin", "")
}

// The old primary is killed with writes that only its logs have, and again during its rejoin.
func TestRejoinAcrossKill(t *testing.T) {
	testutil.Long(t)
	for steps := 12; steps > 0; steps -= testutil.ByTier(7, 1, 1) {
		runInFakeTime(t, fmt.Sprint(steps), func(t *testing.T) {
			x := newVotingTrio(t, func(n *testNode) { n.cfg.WritebackAge = 10 * time.Second })
			x.loseWrites()
			x.a.kill()
			x.network.Heal()
			x.files.dieAfter(steps)
			x.a.start()
			x.a.await("reaches the step", x.files.dead.Load)
			x.a.kill()
			x.files.dead.Store(false)
			x.a.start()
			x.a.awaitRejoin(x.b, "LM")
		})
	}
}

func TestRejoinAfterTwoFailovers(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, testRejoinAfterTwoFailovers)
}

func testRejoinAfterTwoFailovers(t *testing.T) {
	x := newVotingTrio(t, nil)
	a, b, c := x.a, x.b, x.c
	x.loseWrites()
	a.put(d0+"todo-a/sync", "0") // it only votes
	x.network.Heal()
	c.join("r0", "b")
	x.allow()
	b.awaitStandby(c)
	x.cut(b, a, c)
	b.writeAsPrimary('O')
	c.writeAsPrimary('P')
	a.put(d0+"todo-a/sync", "1")
	a.awaitRejoin(c, "LM")
	x.network.Heal()
	b.awaitRejoin(c, "O")
}

// A member that is no standby has more of the old log than the successor.
func TestRejoinOfThirdMember(t *testing.T) { fakeTime(t, testRejoinOfThirdMember) }

func testRejoinOfThirdMember(t *testing.T) {
	x := newVotingTrio(t, nil)
	a, b, c := x.a, x.b, x.c
	c.join("r0", "a")
	c.await("is in sync", func() bool { return settled(a, c, "r0") })
	x.cut(b, a, c)
	a.writeAsPrimary('L')
	c.await("has the write", func() bool { return c.byteAt('L'<<16) == 'L' })
	a.kill()
	c.stop()
	log := filepath.Join(c.cfg.Root, d0, "log-000000001-a")
	files := &unreadableFS{FS: c.files.(*eventfs.FS), name: log} // so that b cannot fetch the write
	c.cfg.FS = files
	x.network.Heal()
	c.start()
	b.writeAsPrimary('N')
	files.repaired.Store(true)
	c.awaitRejoin(b, "L")
}

// unreadableFS cannot open one file until it is repaired.
type unreadableFS struct {
	*eventfs.FS
	name     string
	repaired atomic.Bool
}

func (f *unreadableFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if name == f.name && !f.repaired.Load() {
		return nil, syscall.EMFILE
	}
	return f.FS.OpenFile(name, flag, perm)
}

// A primary with services that is cut off has to stop them, also if its marsd restarts. It stays primary, because no
// failover starts.
func TestServicesOfCutOffPrimary(t *testing.T) {
	for _, kind := range []string{"in use", "unused", "restarted"} {
		runInFakeTime(t, kind, func(t *testing.T) {
			x := newVotingTrio(t, nil)
			a := x.a
			deposed := func() bool { return failover.Deposed(a.node.tree.Snapshot(), "r0", "a") }
			a.put(d0+"systemd-start-unit", "app.service", d0+"systemd-want", "a")
			client := a.device("r0")
			if kind != "in use" {
				client.Close()
			}
			x.cut(a, x.b, x.c)
			x.b.kill()
			if kind == "restarted" {
				a.kill()
				a.start()
			}
			a.awaitLink(actualA+"is-primary", "0")
			a.await("stops its services", deposed)
			x.network.Heal()
			if kind == "in use" {
				a.awaitLink(actualA+"is-primary", "1")
				if !deposed() {
					t.Error("the services may run on the stale device")
				}
				client.Close()
			}
			a.await("starts its services", func() bool {
				return !deposed() && a.get(actualA+"if-on") == "1" && a.node.workers.Get("r0").Devices.Published() != nil
			})
			a.writeAsPrimary('N')
		})
	}
}

// marsd is killed under a mounted device, and starts after the failover.
func TestDeposedLeftoverDevice(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	k := newFakeKernel(t)
	x := newVotingTrio(t, func(n *testNode) {
		n.cfg.DiskGracePeriod = time.Minute
		if n.name == "a" {
			n.cfg.BlockDevices = k.devicesOf(n)
		}
	})
	x.a.await("has a block device", func() bool { return k.name("r0") == "/dev/nbd0" })
	k.mount(0)
	k.mustWrite(0, "K")
	x.a.kill()
	x.b.writeAsPrimary('N')
	waiting := k.startWrite(0, "L")
	x.a.start()
	x.a.await("answers the write", func() bool { return len(waiting) > 0 })
	if <-waiting == nil {
		t.Error("the old primary has accepted a write")
	}
	x.b.awaitStandby(x.a)
	if !k.has(0) {
		t.Error("the mounted device is gone")
	}
	k.umount(0)
	x.a.await("removes the device", func() bool { return !k.has(0) })
	x.a.put(d0+"primary", "a")
	x.a.await("has a new block device", func() bool { return k.name("r0") == "/dev/nbd0" })
	k.mustWrite(0, "O")
}
