//go:build e2e

package advice

import (
	"bufio"
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// killWhen runs marsadm batch by batch, and kills it before the first batch at which reached is true.
func killWhen(n *rig.Node, reached func() bool, args ...string) {
	n.T.Helper()
	ctx, kill := context.WithTimeout(n.T.Context(), testutil.Extended(rig.WaitLimit))
	defer kill()
	cmd := n.Marsadm(ctx, append(args, "--singlestep")...)
	in, err := cmd.StdinPipe()
	if err != nil {
		n.T.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		n.T.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		n.T.Fatal(err)
	}
	defer func() { kill(); _ = cmd.Wait() }()
	var said strings.Builder
	for r := bufio.NewReader(io.TeeReader(out, &said)); err == nil; {
		var text string
		if text, err = r.ReadString(':'); strings.HasSuffix(text, "Ctrl-C to stop:") {
			if reached() {
				return
			}
			_, err = io.WriteString(in, "\n")
		}
	}
	n.T.Fatalf("marsadm %v has ended before the kill: %v\n%s", args, err, &said)
}

// hasLink returns a function that reports whether n has a link.
func hasLink(n *rig.Node, path string) func() bool {
	return func() bool { return n.Link(path) != "" }
}

// switchedOff returns a function that reports whether n knows that the attach switch of host is off.
func switchedOff(n *rig.Node, host string) func() bool {
	return func() bool { return n.Link(schema.Attach.Of("r0", host).Path) == "0" }
}

// TestAdviceUnfinished follows the advice after killed commands that create, join, leave and delete.
func TestAdviceUnfinished(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	c.ServeWeb()
	disks := map[*rig.Node]string{a: a.RandomDisk("disk", 8*rig.MiB), b: b.Disk("disk", 8*rig.MiB)}
	image := rig.ReadFile(t, disks[a])
	killWhen(a, hasLink(a, "resource-r0/size"), "create-resource", "r0", disks[a])
	operator.Follow(a, "create-unfinished")
	replicates := func(at int) func() {
		return func() {
			a.Adm("wait-resource", "r0", "is-device")
			rig.FillDevice(a, "r0", image, at, 'U')
			rig.WantDevice(a, "r0", image)
			b.WaitFor("has the data", func() bool { return slices.Equal(rig.ReadFile(t, disks[b]), image) })
		}
	}
	repair(t, c, []trouble{
		{"killed join-resource", func() {
			killWhen(b, hasLink(b, "resource-r0/data-hostb"), "join-resource", "r0", disks[b])
			c.Verify = replicates(0)
		}, b, []string{"join-unfinished"}},
		{"killed leave-resource", func() {
			b.Adm("down", "r0")
			killWhen(b, hasLink(b, schema.Leaving.Of("r0", b.Name).Path), "leave-resource", "r0")
			c.Verify = replicates(1)
		}, b, []string{"leave-unfinished"}},
		{"killed delete-resource", func() {
			a.Adm("wait-umount", "r0")
			killWhen(a, switchedOff(a, b.Name), "delete-resource", "r0", "--force")
			b.WaitFor("knows of the deletion", switchedOff(b, b.Name))
			c.Verify = replicates(2)
		}, a, []string{"delete-unfinished"}},
	})
}

// TestAdviceFormerDevice: umount frees the name of a resource that was deleted under a file system, and the disk gets
// the last writes.
func TestAdviceFormerDevice(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "debugfs")
	a := rig.WithDevices(t)
	disk := a.Disk("disk", 8*rig.MiB)
	a.CreateResource(disk)
	point := rig.MountFuse(a)
	a.Adm("delete-resource", "r0", "--force", "--force")
	open := func() bool {
		return slices.ContainsFunc(statusProblems(a), func(p statusProblem) bool { return p.Condition == "former-device-open" })
	}
	a.WaitFor("reports the device", open)
	const text = "written after the deletion"
	rig.WriteFile(t, point+"/file", 0o600, text)
	if out, _, _ := a.Try("status"); !strings.Contains(rig.OneLine(out), "umount /dev/mars/r0") {
		t.Fatalf("status does not advise umount:\n%s", out)
	}
	rig.Tool(t, "umount", a.Path("dev/r0")) // the --dev-dir of this node
	a.WaitFor("has released the replica", func() bool { return !open() && a.Res("local-hosta/held") == "" })
	if got := rig.Tool(t, "debugfs", "-R", "cat file", disk); !strings.Contains(got, text) {
		t.Errorf("the file on the disk has %q", got)
	}
	a.CreateResource(a.Disk("next", rig.MiB))
}
