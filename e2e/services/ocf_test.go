//go:build e2e

package services

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// Exit codes of OCF.
const (
	ocfSuccess        = 0
	ocfError          = 1
	ocfNotInstalled   = 5
	ocfNotConfigured  = 6
	ocfNotRunning     = 7
	ocfPromoted       = 8
	ocfFailedPromoted = 9
)

const (
	ocfAgentPath = "../../packaging/ocf/device"
	// ocfFunctions is the shell library that the agent loads.
	ocfFunctions = "/usr/lib/ocf/lib/heartbeat/ocf-shellfuncs"
)

// ocfAgent calls the agent for r0 on a node as Pacemaker does. Scripts stand in for the tools of Pacemaker.
type ocfAgent struct {
	*rig.Node
	tmp string
}

func newOCFAgent(n *rig.Node) ocfAgent {
	if _, err := os.Stat(ocfFunctions); err != nil {
		testutil.Missing(n.T, "ocf-shellfuncs of the package resource-agents")
	}
	a := ocfAgent{n, n.Path("ocf")}
	rig.WriteFile(n.T, filepath.Join(a.tmp, "crm_master"), 0o755, "#!/bin/sh\necho \"$4\" >\"$HA_RSCTMP/score\"\n") // -l reboot -v SCORE, or -D
	rig.WriteFile(n.T, filepath.Join(a.tmp, "crm_node"), 0o755, "#!/bin/sh\necho \"$MEMBERS\"\n")
	return a
}

// newOCFPair returns the agents of a promoted primary and its started replica.
func newOCFPair(t *testing.T) (a, b ocfAgent) {
	t.Helper()
	c := rig.NewCluster(t, 2)
	rig.Replicate(c.Nodes[0], c.Nodes[1], 4*rig.MiB)
	a, b = newOCFAgent(c.Nodes[0]), newOCFAgent(c.Nodes[1])
	a.want("monitor", ocfPromoted)
	b.want("start", ocfSuccess)
	return a, b
}

func (a ocfAgent) env() []string {
	return append(a.Environ(), "OCF_ROOT=/usr/lib/ocf", "PATH="+a.tmp+":"+a.Bin+":/usr/sbin:/usr/bin:/sbin:/bin", "HA_RSCTMP="+a.tmp, "HA_LOGFACILITY=none",
		"OCF_RESOURCE_INSTANCE=r0", "OCF_RESKEY_resource=r0", "OCF_RESKEY_root="+a.Root(), "OCF_RESKEY_force=yes", "OCF_RESKEY_CRM_meta_clone_max=2")
}

// call runs an action with further environment variables.
func (a ocfAgent) call(action string, env ...string) (output string, code int) {
	a.T.Helper()
	cmd := exec.Command(ocfAgentPath, action)
	cmd.Env = append(a.env(), env...)
	out, err := cmd.CombinedOutput()
	if exit := new(exec.ExitError); err != nil && !errors.As(err, &exit) {
		a.T.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// want runs an action that must end with a code.
func (a ocfAgent) want(action string, code int, env ...string) string {
	a.T.Helper()
	out, got := a.call(action, env...)
	if got != code {
		a.T.Fatalf("%s %s on %s: exit code %d, want %d\n%s%s", action, env, a.Name, got, code, out, a.Adm("view-ocf-state", "r0"))
	}
	return out
}

// score returns the last promotion score; empty if there is none.
func (a ocfAgent) score() string {
	text, _ := os.ReadFile(filepath.Join(a.tmp, "score"))
	return strings.TrimSpace(string(text))
}

// waitScore monitors a replica until it has one of the scores.
func (a ocfAgent) waitScore(scores []string, env ...string) {
	a.T.Helper()
	a.WaitFor("the score is one of "+strings.Join(scores, ", "), func() bool {
		a.want("monitor", ocfSuccess, env...)
		return slices.Contains(scores, a.score())
	})
}

var noScore = []string{""}

// write fills the first 2 MiB of the device, and flushes them.
func (a ocfAgent) write(pattern string) {
	a.T.Helper()
	rig.Tool(a.T, "qemu-io", "-f", "raw", "-c", "write -P "+pattern+" 0 2M", "-c", "flush", a.URI("r0"))
}

func (a ocfAgent) holds(pattern string) {
	a.T.Helper()
	rig.Tool(a.T, "qemu-io", "-f", "raw", "-c", "read -P "+pattern+" 0 2M", a.URI("r0"))
}

// shortTimeout is for actions that are meant to run out of time.
const shortTimeout = "OCF_RESKEY_CRM_meta_timeout=4000"

// TestOCFRealState: probe, start, stop and demote go by the state of the resource, also if Pacemaker has not caused it.
func TestOCFRealState(t *testing.T) {
	t.Parallel()
	a := newOCFAgent(rig.NewCluster(t, 1).Nodes[0])
	a.CreateResource(a.Disk("disk", rig.MiB))

	client := a.Client()
	a.WaitView("device-opened", "1")
	a.want("stop", ocfError) // the device is in use
	a.want("monitor", ocfPromoted)
	a.want("start", ocfSuccess)
	if a.score() != "1000" || a.View("is-primary", "r0") != "1" {
		t.Errorf("a primary in use has the score %q after probe and start, and is-primary is %s", a.score(), a.View("is-primary", "r0"))
	}
	client.Close()
	a.WaitView("device-opened", "0")
	a.want("demote", ocfSuccess)
	a.want("monitor", ocfSuccess)
	a.want("promote", ocfSuccess, "OCF_RESKEY_force=no")
	a.want("stop", ocfSuccess)
	a.want("monitor", ocfNotRunning)
	if a.score() != "" || a.View("is-primary", "r0") != "0" {
		t.Errorf("after stop the score is %q, and is-primary is %s", a.score(), a.View("is-primary", "r0"))
	}
}

// TestOCFWithoutResource: a node without the resource fails alone. Only wrong parameters are an error for all nodes.
func TestOCFWithoutResource(t *testing.T) {
	t.Parallel()
	a := newOCFAgent(rig.NewCluster(t, 1).Nodes[0])
	absent := func(env ...string) {
		t.Helper()
		a.want("monitor", ocfNotRunning, env...)
		a.want("start", ocfNotInstalled, env...)
		a.want("stop", ocfSuccess, env...)
	}
	absent()
	absent("OCF_RESKEY_root=" + a.Path("not-mounted"))
	a.want("validate-all", ocfNotInstalled, "OCF_RESKEY_max_loss=10s")
	a.want("validate-all", ocfNotConfigured, "OCF_RESKEY_resource=")
	a.want("start", ocfNotConfigured, "OCF_RESKEY_max_loss=ten")
	if testutil.Short() {
		return
	}
	a.CreateResource(a.Disk("disk", rig.MiB))
	for _, verb := range []string{"secondary", "down", "leave-resource"} {
		a.Adm(verb, "r0")
	}
	absent()
	a.Adm("delete-resource", "r0")
	absent()
}

// TestOCFAutoFailover: the agent neither starts nor promotes a resource with automatic failover, but stops it.
func TestOCFAutoFailover(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	nodes := rig.NewCluster(t, 3).Nodes
	rig.Replicate(nodes[0], nodes[1], rig.MiB)
	a := newOCFAgent(nodes[0])
	a.Adm("set-voters", a.Name, nodes[1].Name, nodes[2].Name)
	a.Adm("set-auto-failover", "r0", "on", "--max-loss=1m", "--after=1m")
	a.want("monitor", ocfPromoted)
	for _, action := range []string{"validate-all", "start", "promote"} {
		if out := a.want(action, ocfNotConfigured); !strings.Contains(out, "marsadm set-auto-failover r0 off") {
			t.Errorf("%s does not name the cause: %s", action, out)
		}
	}
	a.want("stop", ocfSuccess)
	a.want("monitor", ocfNotRunning)
	a.Adm("set-auto-failover", "r0", "off")
	a.want("start", ocfSuccess)
	a.want("promote", ocfSuccess)
}

// TestOCFReload: monitor reports the role and the score through a reload of marsd.
func TestOCFReload(t *testing.T) {
	t.Parallel()
	a := newOCFAgent(rig.NewCluster(t, 1).Nodes[0])
	a.CreateResource(a.Disk("disk", rig.MiB))
	a.want("monitor", ocfPromoted)
	alive := filepath.Join(a.Root(), "actual-"+a.Name, "alive")
	before, err := os.Lstat(alive)
	if err != nil {
		t.Fatal(err)
	}
	reload := a.Marsd()
	reload.Args = slices.Insert(reload.Args, 1, "reload")
	done := make(chan error, 1)
	go func() { done <- reload.Run() }()
	a.WaitFor("the reload has ended and the device is back", func() bool {
		a.want("monitor", ocfPromoted)
		if a.score() != "1000" {
			t.Fatalf("the score is %q during a reload", a.score())
		}
		return len(done) > 0 && a.View("is-primary", "r0") == "1"
	})
	if err := <-done; err != nil {
		t.Fatalf("reload: %v", err)
	}
	if after, err := os.Lstat(alive); err != nil || !after.ModTime().Equal(before.ModTime()) {
		t.Errorf("marsd has published its end during the reload (%v)", err)
	}
}

// TestOCFSlowReload: the same for a primary whose device returns late, because it waits for a member that is down.
func TestOCFSlowReload(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b := newOCFPair(t)
	b.Kill()
	reload := a.Marsd()
	reload.Args = slices.Insert(reload.Args, 1, "reload")
	if out, err := reload.CombinedOutput(); err != nil {
		t.Fatalf("reload: %v: %s", err, out)
	}
	a.WaitFor("the device is back", func() bool {
		a.want("monitor", ocfPromoted)
		if a.score() != "1000" {
			t.Fatalf("the score is %q after a reload", a.score())
		}
		return a.View("is-primary", "r0") == "1"
	})
}

// TestOCFWithoutMarsd: a designated node without marsd has failed. After stop, marsd does not return as primary.
func TestOCFWithoutMarsd(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for name, end := range map[string]func(*rig.Node){"stopped": (*rig.Node).Stop, "killed": (*rig.Node).Kill} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newOCFAgent(rig.NewCluster(t, 1).Nodes[0])
			a.CreateResource(a.Disk("disk", rig.MiB))
			a.Client()
			a.WaitView("device-opened", "1")
			end(a.Node)
			testutil.WaitFor(t, rig.WaitLimit, "monitor reports the failure", func() bool {
				_, code := a.call("monitor")
				return code == ocfFailedPromoted
			})
			a.want("demote", ocfSuccess)
			a.want("stop", ocfSuccess)
			a.want("monitor", ocfNotRunning)
			a.want("start", ocfError)
			a.Start()
			a.WaitView("is-attach", "1")
			a.want("monitor", ocfNotRunning)
			if p := a.View("get-primary", "r0"); p != "" {
				t.Errorf("%s is designated after stop", p)
			}
		})
	}
}

// TestOCFPlannedMove: with force=yes, a move from a living primary waits for a lagging replica or fails.
func TestOCFPlannedMove(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b := newOCFPair(t)
	a.Adm("set-traffic-limit", "log", "10")
	a.writeUnreplicated(b, "1")
	a.want("demote", ocfSuccess, shortTimeout)
	b.want("promote", ocfError, shortTimeout)
	a.Adm("set-traffic-limit", "log", "0")
	b.want("promote", ocfSuccess)
	b.holds("1")

	a.PauseFetch()
	b.write("2")
	b.want("demote", ocfSuccess)
	a.call("promote", shortTimeout)
	if a.View("is-primary", "r0") == "1" {
		a.holds("2")
	}
}

// TestOCFOpenDevice: the role moves only by the agent, and the user of an open device outlasts each action.
func TestOCFOpenDevice(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b := newOCFPair(t)
	b.Adm("open-device", "r0")
	load := rig.StartLoad(b.Node, b.Content("r0"))
	if follow := b.Res("defaults/follow"); follow != "0" {
		t.Errorf("the link follow is %q", follow)
	}
	a.want("demote", ocfSuccess)
	a.want("stop", ocfSuccess)
	a.want("monitor", ocfNotRunning)
	load.More(b.Node, 5)
	b.waitScore([]string{"1000"})
	b.want("promote", ocfSuccess)
	b.want("monitor", ocfPromoted)

	a.want("start", ocfSuccess)
	a.want("promote", ocfSuccess, "MEMBERS=hosta hostb")
	load.More(b.Node, 5)

	b.PauseFetch() // no member can take the role
	a.want("demote", ocfSuccess)
	a.want("promote", ocfSuccess)
	load.More(b.Node, 5)
	load.Finish()
}

// writeUnreplicated writes random data that a slow line cannot compress, then the pattern, and waits until the replica
// knows that it lacks them.
func (a ocfAgent) writeUnreplicated(replica ocfAgent, pattern string) {
	a.T.Helper()
	rig.Tool(a.T, "nbdcopy", "--flush", a.RandomDisk("random", 4*rig.MiB), a.URI("r0"))
	a.write(pattern)
	replica.WaitFor("it knows that it lacks writes", func() bool { return len(replica.View("fetch-rest", "r0")) > 6 })
}

// TestOCFShutdown: the node of the primary shuts down while the replica lags. Demote sends the rest of the log. If its
// time is too short for that, the replica is not promoted before the node is back.
func TestOCFShutdown(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b := newOCFPair(t)
	a.Adm("set-traffic-limit", "log", "1000")
	a.writeUnreplicated(b, "1")
	a.want("demote", ocfSuccess)
	a.want("stop", ocfSuccess)
	a.Stop()
	b.want("promote", ocfSuccess)
	b.holds("1")

	a.Start()
	a.want("start", ocfSuccess)
	rig.Settle(b.Node, a.Node)
	b.Adm("set-traffic-limit", "log", "10")
	b.writeUnreplicated(a, "2")
	if out := b.want("demote", ocfSuccess, shortTimeout); !strings.Contains(out, "no replica has all writes") {
		t.Errorf("demote does not warn of the writes that stay behind: %s", out)
	}
	b.want("stop", ocfSuccess)
	b.Stop()
	a.waitScore(noScore)
	a.want("promote", ocfError)
	b.Start()
	b.Adm("set-traffic-limit", "log", "0")
	a.waitScore([]string{"100"})
	a.want("promote", ocfSuccess)
	a.holds("2")
}

// TestOCFFailover: a replica takes over from a dead primary only with force=yes, after fencing, and within max_loss. The
// former primary returns diverged, and is not promoted before it is a replica again.
func TestOCFFailover(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b := newOCFPair(t)
	a.write("1")
	rig.Settle(a.Node, b.Node)
	b.waitScore([]string{"100"}, "OCF_RESKEY_max_loss=0")
	a.Adm("set-traffic-limit", "log", "10")
	a.writeUnreplicated(b, "2")
	a.Kill()
	b.waitScore(noScore, "OCF_RESKEY_max_loss=0")
	b.waitScore([]string{"80", "60", "40"})

	const longerThanSilence = "OCF_RESKEY_CRM_meta_timeout=24000"
	b.want("promote", ocfError, "OCF_RESKEY_max_loss=0")
	b.want("promote", ocfError, "OCF_RESKEY_force=no", longerThanSilence)
	b.want("promote", ocfError, "MEMBERS=hosta.example.org hostb.example.org", longerThanSilence)
	b.want("promote", ocfSuccess, "MEMBERS=hostb.example.org")
	b.want("monitor", ocfPromoted)
	b.write("3")

	a.Start()
	a.Adm("set-traffic-limit", "log", "0")
	a.WaitView("is-split-brain", "1")
	a.WaitView("is-primary", "0")
	a.want("start", ocfSuccess)
	a.waitScore(noScore)
	b.want("demote", ocfSuccess)
	a.want("promote", ocfError)
	b.want("promote", ocfSuccess)
	b.holds("3")
	b.WaitView("todo-fetch", "1")

	a.Adm("invalidate", "r0", "--yes")
	a.waitScore([]string{"100"})
	b.want("demote", ocfSuccess)
	a.want("promote", ocfSuccess)
	a.holds("3")
}

// TestOCFInstalled: `make install` puts the agent where Pacemaker looks, and marsd starts before Pacemaker.
func TestOCFInstalled(t *testing.T) {
	t.Parallel()
	dir := rig.WorkDir(t)
	rig.Tool(t, "make", "--silent", "-C", "../..", "-o", "build", "install", "BIN="+rig.Bin, "DESTDIR="+dir, "PREFIX=/usr/local", "VERSION=test")
	if _, err := exec.LookPath(filepath.Join(dir, "usr/lib/ocf/resource.d/mars/device")); err != nil {
		t.Error(err)
	}
	unit, err := os.ReadFile(filepath.Join(dir, "usr/local/lib/systemd/system/marsd.service"))
	if err != nil || !regexp.MustCompile(`(?m)^Before=.*\bpacemaker\.service`).Match(unit) {
		t.Errorf("marsd.service is not ordered before pacemaker.service (%v)", err)
	}
}

// TestOCFAgent: the agent passes ocf-tester as a promotable clone.
func TestOCFAgent(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2)
	rig.Replicate(c.Nodes[0], c.Nodes[1], rig.MiB)
	b := newOCFAgent(c.Nodes[1])
	agent, err := filepath.Abs(ocfAgentPath)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("/usr/sbin/ocf-tester", "-n", "r0", "-o", "resource=r0", "-o", "root="+b.Root(), "-o", "force=no", agent)
	cmd.Env = b.env()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("ocf-tester: %v: %s", err, out)
	}
}
