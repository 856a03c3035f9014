//go:build e2e

package events

import (
	"bufio"
	"os"
	"slices"
	"strings"
	"testing"

	"mars/cluster/admin"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

func TestLastNight(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	_, disks := rig.Replicate(a, b, rig.MiB)

	sudo := a.Marsadm(t.Context(), "set-sync-mode", "r0", "near")
	sudo.Env = append(sudo.Env, "SUDO_USER=alice")
	if out, err := sudo.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	a.Adm("set-sync-mode", "r0", "near") // changes nothing
	a.Adm("set-sync-mode", "r0", "sync", "--dry-run")
	a.Adm("status")
	rig.GrowDisk(t, disks[a], rig.MiB, 2*rig.MiB, 0)
	rig.GrowDisk(t, disks[b], rig.MiB, 2*rig.MiB, 0)
	a.Adm("resize", "r0")
	b.Primary()
	a.Ln("0", "resource-r0/todo-hosta/connect")
	awaitOne(a, "the paused fetch", func(e event) bool {
		return e.Kind == "problem" && e.Node == "hosta" && strings.Contains(e.Text, "paused")
	})
	a.Adm("resume-fetch", "r0")
	await(a, "its end", func(e event) bool {
		return e.Kind == "solved" && e.Node == "hosta" && strings.Contains(e.Text, "paused")
	})
	a.Adm("down", "r0")
	a.Adm("leave-resource", "r0")
	b.Adm("delete-resource", "r0", "--force")

	for _, n := range c.Nodes {
		awaitCommand(n, "delete-resource")
		awaitCommand(n, "leave-resource")
		if e := awaitCommand(n, "set-sync-mode"); e.User != "alice" || e.Node != "hosta" || e.Result != "succeeded" ||
			!slices.Equal(e.Arguments[:2], []string{"r0", "near"}) {
			t.Errorf("%+v", e)
		}
		awaitCommand(n, "resize", "r0")
		if e := awaitOne(n, "the handover", ofKind("handover")); e.Failover.From != "hosta" || e.Failover.To != "hostb" {
			t.Errorf("%+v", e.Failover)
		}
		if e := awaitOne(n, "the edit", ofKind("change")); e.User != "" || !slices.Equal(e.Arguments, []string{"resource-r0/todo-hosta/connect", "0"}) {
			t.Errorf("%+v", e)
		}
	}
	a.Stop()
	b.Stop()
	text, warnings, code := b.Try("events", "r0", "--since", "1h")
	t.Logf("\n%s%s", text, warnings)
	wantInOrder(t, text, "alice ran marsadm set-sync-mode r0 near", "marsadm resize r0", "r0: handover from hosta to hostb",
		"a link was set by hand", "marsadm delete-resource r0")
	if code != 0 || !strings.Contains(warnings, "events of hosta may be missing") {
		t.Errorf("exit code %d", code)
	}
	rig.WantSaid(b, 1, "r7", "events", "r7")
}

func wantInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	rest := text
	for _, part := range parts {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Fatalf("%q is missing, or too early:\n%s", part, text)
		}
	}
}

func TestLibraryAndStoppedDaemon(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	client := admin.New(admin.Config{Root: a.Root(), Node: a.Name})
	for range 2 {
		if _, err := client.SetSyncMode(t.Context(), "r0", admin.SyncModeOptions{Members: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if e := awaitCommand(b, "set-sync-mode", "r0"); e.Program != "events.test" || e.User == "" || len(e.Arguments) < 2 {
		t.Errorf("%+v", e)
	}

	b.Stop()
	b.Adm("pause-replay", "r0", "--timeout=0")
	b.Ln("0", "resource-r0/todo-hostb/connect")
	awaitCommand(b, "pause-replay")
	b.Start()
	awaitCommand(a, "pause-replay")
	awaitOne(a, "the edit", ofKind("change"))
	b.Stop()
	b.Start()
	b.Adm("resume-replay", "r0")
	awaitCommand(a, "resume-replay")
	awaitOne(a, "the edit", ofKind("change"))
	if slices.ContainsFunc(read(a).Events, func(e event) bool { return e.Kind == "gap" || e.Failover != nil }) {
		t.Errorf("a clean restart is no gap and no handover:\n%s", a.Adm("events"))
	}
}

func TestKilledCommandKeepsItsProgramLocal(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	rig.NeedBlockLayer(t)
	b.RestartWithDevices()
	held := b.RunScript("rehearse", "echo $$ >begun; : private-argument; while [ -d /proc/$PPID ]; do sleep 0.1; done", "begun")
	awaitOne(b, "a running command", func(e event) bool { return e.Command == "rehearse" && e.Result == "running" })
	if err := held.Cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	held.End()
	if e := awaitCommand(a, "rehearse"); e.Result != "interrupted" {
		t.Errorf("%+v", e)
	}
	if strings.Contains(stored(a), "private-argument") || !strings.Contains(b.Adm("events", "--verbose"), "private-argument") {
		t.Error("only hostb may have the arguments after --")
	}
}

func TestFollow(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	for _, c := range []struct{ option, mode, want string }{{"--verbose=0", "near", "set-sync-mode r0 near"}, {"--json", "sync", `["r0","sync"`}} {
		follow := b.Marsadm(t.Context(), "events", "r0", "--follow", c.option)
		out, err := follow.StdoutPipe()
		if err == nil {
			err = realnode.Spawn(follow)
		}
		if err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(out)
		lines.Buffer(nil, rig.MiB)
		lines.Scan() // the past comes first
		a.Adm("set-sync-mode", "r0", c.mode)
		found := make(chan bool, 1)
		go func() {
			for lines.Scan() && !strings.Contains(lines.Text(), c.want) {
			}
			found <- lines.Err() == nil && strings.Contains(lines.Text(), c.want)
		}()
		testutil.WaitFor(t, rig.WaitLimit, "the new event with "+c.option, func() bool { return len(found) > 0 })
		if !<-found {
			t.Errorf("--follow %s has ended", c.option)
		}
		_ = follow.Process.Kill() // it can have ended
		_ = follow.Wait()
	}
}

func TestBackupNodeSeesOnlyItsResources(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 2, 3)
	a, b, backup := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	rig.Replicate(a, b, rig.MiB)
	a.Adm("create-resource", "private", a.Disk("disk1", rig.MiB))
	backup.Start()
	backup.Adm(a.Invite(backup, "--backup", "r0")...)
	backup.JoinResource(backup.Disk("disk", rig.MiB))
	a.Adm("set-sync-mode", "all", "near", "--force")

	if e := awaitCommand(backup, "set-sync-mode"); e.User != "" || len(e.Arguments) > 0 || !slices.Equal(e.Resources, []string{"r0"}) {
		t.Errorf("%+v", e)
	}
	if log := stored(backup); strings.Contains(log, "private") || strings.Contains(log, "invite") {
		t.Errorf("the backup node has:\n%s", log)
	}
	await(b, "the command of the backup node", func(e event) bool { return e.Node == "hostc" && e.Command == "join-resource" })
	if got := missing(backup); got != "" {
		t.Error(got)
	}
}

func TestInterruptedRollback(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	a.Adm("--", "set-retention", "r0", "1h")
	rig.WriteAt(t, a, 0, 'G')
	a.Adm("mark", "r0", "good")
	rig.WriteAt(t, a, 0, 'X')
	b.Freeze() // the rollback waits for this member
	rewind := a.Marsadm(t.Context(), "rewind", "r0", "--to", "good")
	var said strings.Builder
	rewind.Stdout = &said
	if err := realnode.Spawn(rewind); err != nil {
		t.Fatal(err)
	}
	await(a, "the rollback", func(e event) bool { return e.Command == "rewind" })
	_ = rewind.Process.Signal(os.Interrupt) // it can have ended
	_ = rewind.Wait()                       // a signal also ends a marsadm that has done its work, so only its output tells the result
	b.Thaw()
	want := "interrupted"
	if strings.Contains(said.String(), "has the content of") {
		want = "succeeded"
	}
	if e := awaitCommand(b, "rewind", "--to=good"); e.Result != want {
		t.Errorf("%+v, want the result %s", e, want)
	}
}
