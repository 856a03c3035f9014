package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"mars/internal/testkit/testutil"
	"mars/internal/testkit/treetext"
	"mars/symlinktree"
)

func TestMain(m *testing.M) {
	testutil.CollectGarbageRarely()
	goleak.VerifyTestMain(m)
}

// use creates base trees of testdata/base in the rig.
func (r *rig) use(names ...string) {
	for _, n := range names {
		_, parts := treetext.ReadParts(r.t, "testdata/base/"+n+".txt")
		r.put(parts[0].Body)
	}
}

// TestDryRunChangesNothing runs every command that could succeed on a healthy pair with --dry-run. It changes no link,
// directory, file or stamp, and leaves no request to marsd.
func TestDryRunChangesNothing(t *testing.T) {
	words := map[string][]string{
		"join-cluster": {"hostz", "10.9.0.9"}, "lowlevel-set-host-ip": {"hostb", "10.9.0.5"},
		"merge-cluster": {"hostz", "10.9.0.9"}, "merge-cluster-check": {"hostz", "10.9.0.9"}, "lowlevel-delete-host": {"hostb"},
		"set-replay": {"r0", "1"}, "consistent": {"r0", "true"}, "snapshot": {"r0", "s"}, "snapshot-delete": {"r0", "s"}, "rehearse": {"r0", "true"},
		"set-retention": {"r0", "1h"}, "mark": {"r0", "m"}, "bisect": {"r0", "true"}, "rewind": {"r0", "--to=15m"},
		"set-sync-limit-value": {"1"}, "set-disabled-digests": {"r0", "CHKSUM_MD5"}, "set-connect-pref-list": {"r0", "hostb"},
		"set-global-disabled-log-digests": {"CHKSUM_SHA1"}, "set-systemd-unit": {"r0", "x.service"}, "set-systemd-want": {"r0", "hosta"},
		"create-resource": {"r1", "$DIR/new"}, "join-resource": {"r0", "$DIR/new"}, "set-disk": {"r0", "$DIR/new"},
		"wait-resource": {"r0", "is-attach"}, "set-emergency-limit": {"r0", "80"}, "set-sync-mode": {"r0", "near"}, "set-traffic-limit": {"sync", "100"}, "set-resource-traffic-limit": {"r0", "log", "100"}, "set-replay-delay": {"r0", "60"}, "set-check-limits": {"r0", "lag=60:600"}, "set-block-size": {"r0", "4096"}, "emergency-limit": {"r0", "80"},
		"set-global-sync-limit-value": {"1"}, "set-global-nbd-default-export": {"r0"}, "set-link": {"x", "userspace/a"}, "get-link": {"uuid"}, "delete-file": {"userspace/b"},
		"set-voters": {"none"},
		"invite":     {"hostc"}, "set-key": {"hostb", strings.Repeat("a", 52)}, "set-backup": {"hostb", "r0"}, "set-admission": {"secret"}, "set-protection": {"r0", "off"},
		"apply": {"testdata/desired.yaml"}, "drain": {"hostb"}, "failback": {"hostb"},
		"move": {"r0", "hostb"}, "evacuate": {"hostb"}, "set-copies": {"r0", "2"}, "set-activation": {"r0", "on"}, "reset-pool": {"fast"},
		"set-auto-resync": {"r0", "on"}, "set-checksums": {"r0", "off"}, "set-sync-durable": {"r0", "off"},
		"add-volume": {"r0", "wal", "$DIR/new"}, "remove-volume": {"r0", "wal"},
		"set-filesystem": {"r0", "xfs"}, "set-mount": {"r0", "/srv/db"}, "set-units": {"r0", "db"}, "set-address": {"r0", "192.0.2.10/24"},
		"set-health-check": {"r0", "http"},
		"set-target":       {"offsite", "$DIR/backup"}, "set-archive-wish": {"r0", "offsite", "7d"}, "set-retention-wish": {"r0", "1h"},
		"backup": {"r0", "$DIR/backup"}, "set-archive": {"r0", "$DIR/backup", "7d"}, "set-follow": {"r0", "on"},
		"clone": {"r0", "r1"}, "list": {"settings"}, "set-auto-failover": {"r0", "off"},
		"set-verify-interval": {"r0", "7d"}, "set-rehearse": {"r0", "7d"}, "set-rpo": {"r0", "30s"}, "set-rto": {"r0", "5min"},
		"log-dump": {"$ROOT/resource-r0/log-000000001-hosta"}, "log-verify": {"$ROOT/resource-r0/log-000000001-hosta"},
	}
	ran := 0
	var rigs []*rig
	for _, node := range []string{"hosta", "hostb"} {
		r := newRig(t, node)
		r.use("pair")
		r.put("$DIR/new = 67108864\nuserspace/b -> 1\nresource-r0/log-000000002-hosta = 4096\nuserspace/old -> .deleted")
		rigs = append(rigs, r)
	}
	for _, g := range groups() {
		for _, v := range g.verbs {
			if v.noTree || strings.Contains(v.name, "NAME") {
				continue
			}
			for _, r := range rigs {
				for _, extra := range []string{"--verbose", "--force"} {
					args := append([]string{"--dry-run", extra, v.name}, words[v.name]...)
					if words[v.name] == nil && v.res != noRes {
						args = append(args, "r0")
					}
					r.env.Person = extra != "--verbose"
					before := r.state()
					res := r.run(args...)
					if got := changes(before, r.state()); got != "" {
						t.Fatalf("%s on %s with exit code %d has changed:\n%s", v.name, r.node, res.code, got)
					}
					if left, _ := filepath.Glob(r.root + "/local-*/*"); len(left) > 0 {
						t.Fatalf("%s on %s has left the requests %q", v.name, r.node, left)
					}
					if res.code == ExitTimeout || res.code == ExitUsage {
						t.Errorf("%s on %s: exit %d: %s", v.name, r.node, res.code, res.err)
					}
					if res.code == ExitDone && v.changes() && extra != "--verbose" {
						checkSentences(t, args, res.out)
					}
					if res.code == ExitDone && strings.Contains(res.out, "DRY_RUN") && !strings.Contains(res.out, "change nothing") {
						ran++
					}
				}
			}
		}
	}
	if ran < 60 {
		t.Errorf("only %d commands have planned a change, want at least 60", ran)
	}
}

// TestHandoverInterrupted: a signal during a handover makes the old primary the designated one again.
func TestHandoverInterrupted(t *testing.T) {
	r := newRig(t, "hostb")
	r.use("pair")
	r.startDaemon("") // the old primary never releases the role
	ctx, cancel := context.WithCancelCause(context.Background())
	done := make(chan result)
	go func() { done <- r.runContext(ctx, "primary", "r0") }()
	link := filepath.Join(r.root, "resource-r0/primary")
	testutil.WaitFor(t, testutil.Timeout, "hosta is no longer designated", func() bool {
		v, _ := os.Readlink(link)
		return v == symlinktree.NoHost
	})
	cancel(errors.New("interrupt"))
	res := <-done
	if res.code != ExitFailed || !strings.Contains(res.err, "interrupt") || !strings.Contains(res.err, "hosta is designated again") {
		t.Errorf("exit %d, want a failure that names the designated primary: %s", res.code, res.err)
	}
	if n := strings.Count(res.err, "primary r0 on hostb"); n != 1 {
		t.Errorf("the error names the command %d times: %s", n, res.err)
	}
	if v, _ := os.Readlink(link); v != "hosta" {
		t.Errorf("primary -> %s, want hosta", v)
	}
}

// TestHandoverLost: if another host is designated during a handover, the command fails soon and keeps that designation.
func TestHandoverLost(t *testing.T) {
	r := newRig(t, "hostb")
	r.use("three")
	r.startDaemon("resource-r0/primary=(none) => resource-r0/primary=hostc")
	res := r.run("primary", "r0")
	if res.code != ExitFailed || !strings.Contains(res.err, "hostc has been designated meanwhile") {
		t.Errorf("exit %d, want a failure that names hostc: %s", res.code, res.err)
	}
	if v, _ := os.Readlink(filepath.Join(r.root, "resource-r0/primary")); v != "hostc" {
		t.Errorf("primary -> %s, want hostc", v)
	}
}

// TestDeadline: no command takes much longer than --timeout.
func TestDeadline(t *testing.T) {
	r := newRig(t, "hostb")
	r.use("three")
	r.put("actual-hosta/time -> $NOW-20")
	r.startDaemon("dead hosta")
	for _, cmd := range [][]string{
		{"primary", "r0"}, {"wait-cluster"}, {"invalidate", "r0"}, {"wait-resource", "r0", "is-fetch"}, {"detach", "r0"}, {"join-resource", "r1", "$DIR/disk-b"},
	} {
		begin := time.Now()
		res := r.run(append([]string{"--timeout=0.1"}, cmd...)...)
		if took, limit := time.Since(begin), testutil.Extended(8*time.Second); took > limit { // the waits for marsd have limits of 10 s and more
			t.Errorf("%v took %v, want at most %v", cmd, took, limit)
		}
		if res.code == ExitDone {
			t.Errorf("%v: exit 0, want a failure or a timeout\n%s", cmd, res.out)
		}
	}
}

// TestParallel: with --parallel one slow resource does not delay the others.
func TestParallel(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("two")
	rules := ""
	var list []string
	for i := range 8 {
		res := fmt.Sprintf("r%d", i)
		list = append(list, res)
		r.put(strings.ReplaceAll(`resource-R/size -> 4096000
			resource-R/data-hosta -> /d-R
			resource-R/device-hosta -> R
			resource-R/primary -> hosta
			resource-R/syncstatus-hosta -> 4096000
			resource-R/todo-hosta/attach -> 0`, "R", res))
		if i != 3 {
			rules += strings.ReplaceAll("resource-R/todo-hosta/attach=1 => resource-R/actual-hosta/is-attached=1\n", "R", res)
		}
	}
	r.startDaemon(rules)
	res := r.run("--timeout=1", "--parallel", "attach", strings.Join(list, ","))
	if res.code != ExitTimeout || strings.Count(res.err, "ERROR") != 1 || !strings.Contains(res.err, "attach r3 on hosta") {
		t.Errorf("exit %d, want a timeout for r3 alone: %s", res.code, res.err)
	}
}

// After an interrupt, no further resource is changed, also if they wait for a turn of --parallel.
func TestInterruptStopsParallel(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.put("resource-r1/data-hosta -> /disk\nresource-r1/todo-hosta/connect -> 1")
	before := r.state()
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("interrupt"))
	res := r.runContext(ctx, "pause-fetch", "r0,r1", "--parallel=2", "--no-wait")
	if res.code != ExitFailed || !strings.Contains(res.err, "interrupt") || !reflect.DeepEqual(r.state(), before) {
		t.Errorf("exit code %d, want a failure that names the interrupt, and an unchanged tree: %s", res.code, res.err)
	}
}

func TestEnvironment(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	run := func(args ...string) (int, string) {
		var out, errs bytes.Buffer
		code := Run(context.Background(), args, &out, &errs, r.env)
		return code, out.String() + errs.String()
	}
	r.vars["MARS_ROOT"], r.vars["MARS_NODE"] = r.root, "hostb"
	if code, text := run("view-role", "r0"); code != 0 || text != "Secondary\n" {
		t.Errorf("node from the environment: exit %d, %s, want Secondary", code, text)
	}
	if code, text := run("view-role", "r0", "--node=hosta"); code != 0 || text != "Primary\n" {
		t.Errorf("--node against the environment: exit %d, %s, want Primary", code, text)
	}
	r.vars["MARS_NODE"] = ""
	r.env.Hostname = func() (string, error) { return "hosta.example.org", nil }
	if code, text := run("view-role", "r0"); code != 0 || text != "Primary\n" {
		t.Errorf("host name with a domain: exit %d, %s, want Primary", code, text)
	}
	r.env.Hostname = func() (string, error) { return "local", nil }
	if code, text := run("view-role", "r0"); code != ExitFailed || !strings.Contains(text, "--node") {
		t.Errorf("unknown host name: exit %d, %s, want a hint about --node", code, text)
	}
}

func TestSecretFromEnvironment(t *testing.T) {
	r := newRig(t, "hosta")
	run := func(args ...string) (int, string) {
		var out, errs bytes.Buffer
		code := Run(context.Background(), append(args, "--root="+r.root, "--node=hosta"), &out, &errs, r.env)
		return code, out.String() + errs.String()
	}
	r.vars["MARS_SECRET"] = "too short"
	if code, text := run("create-cluster", "--ip=10.0.0.1"); code != ExitFailed || !strings.Contains(text, "MARS_SECRET") {
		t.Errorf("invalid secret: exit %d, %s", code, text)
	}
	if len(r.state()) != 0 {
		t.Errorf("the refused command has created: %v", r.state())
	}
	r.vars["MARS_SECRET"] = filepath.Join(r.root, "secret")
	if code, text := run("create-cluster", "--ip=10.0.0.1"); code != ExitFailed || !strings.Contains(text, "inside the tree") {
		t.Errorf("secret file inside the tree: exit %d, %s", code, text)
	}
	r.vars["MARS_SECRET"] = strings.Repeat("0123456789abcdef", 4)
	if code, text := run("create-cluster", "--ip=10.0.0.1"); code != ExitDone {
		t.Errorf("secret in the environment: exit %d, %s", code, text)
	}
	st, err := os.Stat(filepath.Join(r.dir, "secret"))
	if err == nil {
		t.Errorf("the secret is in the environment, but a secret file was created: %v", st.Name())
	}
}

// TestDiskInUse: create-resource opens the disk exclusively, as marsd will, and closes it again.
func TestDiskInUse(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("two")
	r.put("$DIR/disk = 67108864")
	d := r.holdDisk(filepath.Join(r.dir, "disk"))
	before := r.state()
	res := r.run("create-resource", "r0", "$DIR/disk")
	if res.code != ExitFailed || !strings.Contains(res.err, "in use by another process") || changes(before, r.state()) != "" {
		t.Errorf("disk in use: exit %d, want a refusal without changes: %s\n%s", res.code, res.err, changes(before, r.state()))
	}
	must(t, d.Close())
	if res = r.run("create-resource", "r0", "$DIR/disk"); res.code != ExitDone {
		t.Errorf("free disk: exit %d: %s", res.code, res.err)
	}
	must(t, r.holdDisk(filepath.Join(r.dir, "disk")).Close())
}

// TestTombstonedDirectory: the original replaces deleted directories by symlinks. create-resource makes directories of
// them again.
func TestTombstonedDirectory(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("two")
	r.put("$DIR/disk = 67108864\nresource-r0/")
	must(t, os.Symlink(symlinktree.Deleted, filepath.Join(r.root, "resource-r0/defaults-hosta")))
	if res := r.run("create-resource", "r0", "$DIR/disk"); res.code != ExitDone {
		t.Errorf("exit %d: %s", res.code, res.err)
	}
	if st, err := os.Lstat(filepath.Join(r.root, "resource-r0/defaults-hosta")); err != nil || !st.IsDir() {
		t.Errorf("want a directory: %v, %v", st, err)
	}
}

// TestDurable: when a command reports success, its links have been synced.
func TestDurable(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("two")
	r.put("$DIR/disk = 67108864")
	clear(r.fs.synced)
	if res := r.run("create-resource", "r0", "$DIR/disk"); res.code != ExitDone {
		t.Fatalf("create-resource fails: %+v", res)
	}
	for _, dir := range []string{"", "resource-r0", "resource-r0/todo-hosta", "resource-r0/actual-hosta", "resource-r0/userspace"} {
		if r.fs.synced[filepath.Join(r.root, dir)] == 0 {
			t.Errorf("%q was not synced", dir)
		}
	}
	if n := r.fs.synced[filepath.Join(r.root, "resource-r0")]; n < 2 {
		t.Errorf("resource-r0 was synced %d times, want at least 2 for two batches", n)
	}
}

// TestLinksByHand: a link that was made with ln -s counts like one of marsadm.
func TestLinksByHand(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	link := filepath.Join(r.root, "resource-r0/todo-hosta/sync")
	must(t, os.Remove(link))
	must(t, os.Symlink("0", link))
	if res := r.run("view-todo-sync", "r0"); res.out != "0\n" {
		t.Errorf("view-todo-sync: %+v, want 0", res)
	}
	if res := r.run("resume-sync", "r0"); res.code != 0 {
		t.Errorf("resume-sync: %+v", res)
	}
	if v, _ := os.Readlink(link); v != "1" {
		t.Errorf("sync -> %s, want 1", v)
	}
}
