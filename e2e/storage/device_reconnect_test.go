//go:build e2e

package storage

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// TestIdleClient: a QEMU that has not noticed a restart of marsd still counts as a user, until it ends.
func TestIdleClient(t *testing.T) {
	testutil.Program(t, "qemu-io")
	t.Parallel()
	a := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...)).Nodes[0]
	a.CreateResource(a.Disk("disk", rig.MiB))
	a.Adm("set-retention", "r0", "1h")
	vm := rig.OpenQemuIO(t, "file.server.type=unix,file.server.path="+a.Socket("r0")+",file.reconnect-delay=60")
	vm.Works(a, "write -f -P 1 0 4k")
	a.Adm("mark", "r0", "m")
	vm.Works(a, "write -f -P 2 0 4k")
	for _, end := range []func(){a.Stop, a.Kill} {
		end()
		a.Start()
		a.WaitFor("counts the client", func() bool { return strings.Contains(a.Res("actual-hosta/absent-clients"), "qemu-io") })
		a.WaitView("device-opened", "1")
		if _, errs, code := a.Try("rewind", "r0", "--to", "m"); code != 1 || !strings.Contains(errs, "qemu-io (process") {
			t.Fatalf("rewind under an idle client: exit code %d, %s", code, errs)
		}
		vm.Works(a, "read -P 2 0 4k")
		a.WaitFor("sees the client back", func() bool { return a.Res("actual-hosta/absent-clients") == "(none)" })
	}
	a.Adm("snapshot", "r0", "s", "--writable")
	rig.OpenQemuIO(t, "file.server.type=unix,file.server.path="+a.Socket("r0@s")).Works(a, "read 0 4k")
	a.RestartWithDevice()
	a.WaitFor("serves the snapshot", func() bool { _, err := os.Stat(a.Socket("r0@s")); return err == nil })
	rig.WantSaid(a, 1, "in use", "snapshot-delete", "r0", "s")
	vm.Cmd.Process.Kill()
	vm.Quit()
	a.Adm("rewind", "r0", "--to", "m")
}

// TestClientAfterFailover: the address of the port moves with a takeover. A client is refused, in mode sync because of
// its unflushed writes. So is a process on the old primary when the role returns.
func TestClientAfterFailover(t *testing.T) {
	testutil.Long(t)
	testutil.Program(t, "qemu-io")
	t.Parallel()
	for _, mode := range []string{"async", "sync", "admit"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
			a, b := c.Nodes[0], c.Nodes[1]
			plain := a.Args
			options := a.ServeAt(a) + map[string]string{"async": "3", "sync": "3", "admit": "60"}[mode]
			rig.Replicate(a, b, rig.MiB)
			if mode == "sync" {
				a.Adm("set-sync-mode", "r0", "sync")
			} else {
				b.PauseFetch()
			}
			remote, local := rig.OpenQemuIO(t, options), rig.OpenQemuIO(t, "file.server.type=unix,file.reconnect-delay=3,file.server.path="+a.Socket("r0"))
			remote.Works(a, "write -f -P 2 0 4k")
			local.Works(a, "read -P 2 0 4k")
			if mode == "sync" {
				unflushed := dialPort(t, a)
				writePlain(t, unflushed) // it counts as flushed if the clients were idle
				writePlain(t, unflushed)
				b.PauseFetch()
				writePlain(t, unflushed)
			}
			b.Adm("wait-cluster")
			a.Kill()
			b.ServeAt(a)
			if mode == "admit" {
				b.Adm("failover", "r0", "--admit-clients", "--yes")
				rig.OpenQemuIO(t, options).Works(b, "read 0 4k")
				return
			}
			if _, errs, code := b.Try("failover", "r0", "--yes"); code != 0 || !strings.Contains(errs, "admit-clients") {
				t.Fatalf("failover: exit code %d, %s", code, errs)
			}
			if mode == "sync" {
				b.Adm("set-sync-mode", "r0", "async")
				remote.IsRefused(b)
				remote.Quit()
				b.Adm("admit-clients", "r0")
				rig.OpenQemuIO(t, options).Works(b, "read -P 2 0 4k")
				return
			}
			remote.IsRefused(b)
			remote.Quit()
			a.Args = plain
			a.Start()
			a.Adm("wait-cluster")
			a.Adm("invalidate", "r0", "--yes")
			a.Adm("wait-resource", "r0", "is-consistent")
			a.Primary()
			a.Adm("admit-clients", "r0")
			local.IsRefused(a)
			rig.Tool(t, "qemu-io", "-f", "raw", "-c", "read 0 4k", a.URI("r0"))
		})
	}
}

// dialPort connects to the NBD port of n.
func dialPort(t *testing.T, n *rig.Node) *nbdclient.Client {
	t.Helper()
	c, err := nbdclient.Dial(t.Context(), nbdclient.Options{Network: "tcp", Address: n.Addr + ":10809", Export: "r0"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// writePlain writes the second block, without FUA.
func writePlain(t *testing.T, c *nbdclient.Client) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	if err := c.Write(ctx, make([]byte, 4096), 4096); err != nil {
		t.Fatal(err)
	}
}

// TestFlushedClientAfterFailover: in mode sync a client that has flushed and is idle continues on the successor. That
// also holds in an empty log, after an earlier crash of the successor, and with a plain write that waits because the
// successor does not get it.
func TestFlushedClientAfterFailover(t *testing.T) {
	testutil.Long(t)
	testutil.Program(t, "qemu-io")
	t.Parallel()
	for _, event := range []string{"restart", "write", "crash"} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
			a, b := c.Nodes[0], c.Nodes[1]
			options := a.ServeAt(a) + "60"
			rig.Replicate(a, b, rig.MiB)
			a.Adm("set-sync-mode", "r0", "sync")
			vm := rig.OpenQemuIO(t, options)
			vm.Works(a, "write -f -P 2 0 4k")
			promised := func() string {
				promise := schema.FlushedAt.Of("r0", a.Name).Parse(b.Res("actual-hosta/flushed-at")).V
				if promise.Leases[b.Name] == 0 {
					return ""
				}
				return promise.At
			}
			inEmptyLog := func() bool { return strings.HasSuffix(promised(), ",0") }
			b.WaitFor("has the promise", func() bool { return strings.HasPrefix(promised(), "log-") && !inEmptyLog() })
			switch event {
			case "crash":
				promisedRun := func() symlinktree.Stamp {
					return schema.FlushedAt.Of("r0", a.Name).Parse(b.Res("actual-hosta/flushed-at")).V.Runs[b.Name]
				}
				before := promisedRun()
				b.Kill()
				b.Start()
				b.WaitFor("has the promise for its new run", func() bool { return promisedRun() != before && promised() != "" })
			case "restart":
				a.Kill()
				a.Start()
				b.WaitFor("has the promise for the new log", inEmptyLog)
				b.WaitFor("confirms again", func() bool { return b.Res("actual-hosta/sync-degraded") == "0.000000000" })
			case "write":
				b.PauseFetch()
				go dialPort(t, a).Write(t.Context(), make([]byte, 4096), 0)
				a.WaitFor("lets the write wait", func() bool { return a.Res("actual-hosta/sync-waiting") == "1" })
			}
			a.Kill()
			if _, errs, code := b.Try("failover", "r0"); code != 0 || strings.Contains(errs, "admit-clients") {
				t.Fatalf("failover: exit code %d, %s", code, errs)
			}
			b.Adm("set-sync-mode", "r0", "async")
			b.TakeAddressOf(a)
			vm.Works(b, "read -P 2 0 4k")
		})
	}
}

// TestSocketGroup: the sockets of devices and snapshots belong to the group of the setting, which a reload changes.
func TestSocketGroup(t *testing.T) {
	if os.Geteuid() != 0 {
		testutil.Skip(t, "needs root")
	}
	t.Parallel()
	a := rig.NewCluster(t, 1).Nodes[0]
	a.CreateResource(a.Disk("disk", rig.MiB))
	a.Adm("snapshot", "r0", "s")
	await := func(path string, mode uint32) {
		a.WaitFor(fmt.Sprintf("gives %s the mode %o", path, mode), func() bool {
			var st syscall.Stat_t
			return syscall.Stat(path, &st) == nil && st.Gid == 64055 && st.Mode&0o777 == mode
		})
	}
	a.Reload("--nbd-group", "64055")
	await(a.NBDDir(), 0o750)
	await(a.Socket("r0"), 0o660)
	await(a.Socket("r0@s"), 0o660)
	a.Reload("--nbd-group=")
	await(a.Socket("r0"), 0o600)
}
