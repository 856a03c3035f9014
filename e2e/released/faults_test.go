//go:build e2e

package released

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// faultStory is a fault that meets a client or a script, in a cluster with the default settings.
type faultStory struct {
	name  string
	nodes int
	// play returns what the client or the script has seen.
	play func(c *rig.Cluster) string
	want string
}

// The results of the stories.
const (
	clientContinues = "the client continues"
	clientFails     = "the client gets an error"
	scriptSucceeds  = "each command succeeds"
)

var faultStories = []faultStory{
	{name: "pausing disk", nodes: 1, play: pauseOnlyDisk, want: clientContinues},
	{name: "failover without loss", nodes: 2, play: failOverWithoutLoss, want: clientContinues},
	{name: "failover with loss", nodes: 2, play: failOverWithLoss, want: clientFails},
	{name: "restart", nodes: 1, play: restartUnderClients, want: clientContinues},
	{name: "month of backups", nodes: 2, play: backUpForMonth, want: scriptSucceeds},
}

// TestReleasedFaults plays each story with the previous release, and with today's programs. Clients and scripts see
// the same result with both.
func TestReleasedFaults(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, story := range faultStories {
		for _, version := range []string{rig.PreviousRelease, current} {
			t.Run(story.name+"/"+version, func(t *testing.T) {
				t.Parallel()
				c := rig.NewCluster(t, story.nodes, rig.Apart())
				for _, n := range c.Nodes {
					install(n, version)
				}
				c.Form()
				got := story.play(c)
				t.Log(got)
				if !strings.HasPrefix(got, story.want) {
					t.Errorf("%s; want: %s", got, story.want)
				}
			})
		}
	}
}

// pauseOnlyDisk stops the storage below the only copy during a read, as a path failover does.
func pauseOnlyDisk(c *rig.Cluster) string {
	const pause = 40 * time.Second // longer than the default of disk-deadline
	a := c.Nodes[0]
	disk := rig.NewSickDisk(a, 16*rig.MiB)
	rig.GrowDisk(c.T, disk.Backing, 0, 16*rig.MiB, 1)
	image := rig.ReadFile(c.T, disk.Backing)
	a.CreateResource(disk.Path)
	defer a.Stop() // releases the disk
	client := a.Client()
	defer client.Close()
	rig.Tool(c.T, "dd", "if="+disk.Path, "iflag=nocache", "count=0")

	resume := disk.Hang()
	defer resume()
	end := time.Now().Add(pause)
	timer := time.AfterFunc(pause, resume)
	defer timer.Stop()
	block := make([]byte, 4096)
	// The first reads can be answered from a cache, or before the storage has stopped.
	for off := 0; time.Now().Before(end); off += len(block) {
		if off == len(image) {
			c.T.Fatal("no read has waited for the disk")
		}
		if err := client.Read(c.T.Context(), block, int64(off)); err != nil {
			return fmt.Sprintf("%s: %v", clientFails, err)
		}
		if !bytes.HasPrefix(image[off:], block) {
			return "the client reads wrong data"
		}
	}
	if err := client.Write(c.T.Context(), block, 0); err != nil {
		return fmt.Sprintf("%s after the pause: %v", clientFails, err)
	}
	return clientContinues
}

// failOverWithoutLoss lets the primary die in mode sync.
func failOverWithoutLoss(c *rig.Cluster) string {
	return failOverUnderClient(c, func() { c.Nodes[0].Adm("set-sync-mode", "r0", "sync", "1") })
}

// failOverWithLoss lets the primary die with a flushed write that the secondary lacks.
func failOverWithLoss(c *rig.Cluster) string {
	return failOverUnderClient(c, c.Nodes[1].PauseFetch)
}

// failOverUnderClient kills the primary of a QEMU that has flushed its writes and is idle. The address of the NBD port
// moves to the new primary. prepare runs before the client connects.
func failOverUnderClient(c *rig.Cluster, prepare func()) string {
	const idleTime = 5 * time.Second
	testutil.Program(c.T, "qemu-io")
	a, b := c.Nodes[0], c.Nodes[1]
	port := a.ServeAt(a)
	rig.Replicate(a, b, rig.MiB)
	prepare()
	a.Adm("wait-cluster")
	vm := rig.OpenQemuIO(c.T, port+"10")
	vm.Works(a, "write -P 1 0 4k")
	fmt.Fprintln(vm.In, "flush") // prints no result
	time.Sleep(idleTime)         // a part of the story: releases publish nothing about an idle client
	b.Adm("wait-cluster")

	a.Kill()
	b.AlwaysConsent() // it can have a paused fetch
	b.Adm("failover", "r0")
	b.Adm("set-sync-mode", "r0", "async")
	b.TakeAddressOf(a)
	return clientResult(b, vm, "read -P 1 0 4k", "write -f -P 2 0 4k")
}

// restartUnderClients stops and kills marsd under a QEMU on the socket and one on the NBD port.
func restartUnderClients(c *rig.Cluster) string {
	testutil.Program(c.T, "qemu-io")
	a := c.Nodes[0]
	port := a.ServeAt(a)
	a.CreateResource(a.Disk("disk", rig.MiB))
	vms := []*rig.QemuIO{
		rig.OpenQemuIO(c.T, port+"60"),
		rig.OpenQemuIO(c.T, "file.server.type=unix,file.reconnect-delay=60,file.server.path="+a.Socket("r0")),
	}
	for round, end := range []func(){a.Stop, a.Kill} {
		blockOf := func(vm int) string { return fmt.Sprintf("-P %d %d 4k", round+1, vm*4096) }
		for i, vm := range vms {
			vm.Works(a, "write "+blockOf(i))
		}
		end()
		a.Start()
		for i, vm := range vms {
			result := clientResult(a, vm, "read "+blockOf(i), "write -f "+blockOf(i))
			if result != clientContinues {
				return result
			}
		}
	}
	return clientContinues
}

// clientResult runs commands of qemu-io until one fails.
func clientResult(n *rig.Node, vm *rig.QemuIO, commands ...string) string {
	for _, command := range commands {
		out := rig.OneLine(vm.Do(n, command))
		if strings.Contains(out, "verification failed") {
			return "the client reads wrong data"
		}
		if strings.Contains(out, "failed") {
			return clientFails + ": " + out
		}
	}
	return clientContinues
}

// backUpForMonth runs a nightly script 30 times on a secondary. It backs up into a directory for each day, deletes the
// oldest one, and checks the node. Once a week it verifies the copies. The clock is not shifted between the nights.
func backUpForMonth(c *rig.Cluster) string {
	const days, keptDays = 30, 3
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	directory := func(day int) string { return b.Path(fmt.Sprint("day-", day)) }
	for day := 1; day <= days; day++ {
		putPattern(a, "r0", byte(day))
		script := [][]string{{"backup", "r0", directory(day)}, {"archive", "check", directory(day), "--read"}}
		if day%7 == 0 {
			script = append(script, []string{"verify", "r0"})
		}
		// The free space and the load of the machine must not matter.
		script = append(script, []string{"check", "--check-free=1:0", "--check-used=100:100", "--check-lag=3600:3600"})
		for _, args := range script {
			out, said, code := b.Try(args...)
			if code != 0 {
				return fmt.Sprintf("%s exits with %d on day %d: %s%s", args[0], code, day, out, said)
			}
		}
		if err := os.RemoveAll(directory(day - keptDays)); err != nil {
			c.T.Fatal(err)
		}
	}
	for day := days; day > days-keptDays; day-- {
		wantRestored(b, byte(day), directory(day))
	}
	return scriptSucceeds
}
