//go:build e2e

package archive

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// alone runs marsadm without a tree, and with only some variables. It has to end with a code, and to say a text.
func alone(t *testing.T, env []string, code int, text string, args ...string) string {
	t.Helper()
	cmd := exec.Command(rig.PlainBin(t)+"/marsadm", args...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "MARS_ROOT=/nonexistent", "HOME=" + t.TempDir()}, env...)
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
		t.Fatalf("marsadm %v: exit code %d, want %d and %q:\n%s", args, cmd.ProcessState.ExitCode(), code, text, out)
	}
	return string(out)
}

func objects(target, kind string) []string {
	list, _ := filepath.Glob(target + "/*/*/*." + kind + ".*")
	return list
}

// TestBackupAndRestore: a directory needs no preparation. The second backup has the changes, and a restore keeps holes,
// spares data, names a damaged object, and can be resumed.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	a, dir := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...)).Nodes[0], rig.WorkDir(t)
	target, out, disk := dir+"/new/backups", dir+"/r0.img", a.Disk("disk", 96*rig.MiB)
	rig.Tool(t, "dd", "if=/dev/urandom", "of="+disk, "bs=1M", "count=40", "conv=notrunc")
	a.CreateResource(disk)
	image := a.Content("r0")
	first := bytes.Clone(image)
	rig.WantSaid(a, 0, "as a full backup", "backup", "r0", target)
	a.QemuWrite(image, 'x', 38*rig.MiB)
	a.Stop()
	a.Start()
	a.Adm("wait-resource", "r0", "is-device")
	rig.WantSaid(a, 0, "of changes", "backup", "r0", target)
	rig.WantSaid(a, 0, "last backup: "+target, "status", "r0")
	if n := len(rig.ReadFile(t, objects(target, "backup")[1])); n > 4096 {
		t.Errorf("the second backup has %d bytes", n)
	}
	rig.Tool(t, "mv", target, target+".away")
	rig.WantSaid(a, 1, "perhaps with a whole mount", "backup", "r0", target)
	a.Adm("create-resource", "r1", a.Disk("second", rig.MiB))
	a.Adm("wait-resource", "r1", "is-device")
	rig.WantSaid(a, 1, "--create", "backup", "r1", target, "--full")
	rig.Tool(t, "mv", target+".away", target)
	a.Adm("set-archive", "r0", "off")
	if left, _ := filepath.Glob(a.Root() + "/resource-r0/local-hosta/snapshot-*"); left != nil {
		t.Errorf("hidden snapshots are left: %v", left)
	}

	alone(t, nil, 1, "in use", "restore", target, disk, "--force")
	parts := objects(target, "part")
	rig.FlipBit(t, parts[1], rig.MiB)
	alone(t, nil, 1, filepath.Base(parts[1])+" is damaged", "archive", "check", target, "--read")
	alone(t, nil, 1, filepath.Base(parts[1])+" is damaged", "restore", target, out)
	alone(t, nil, 6, "missing: offset", "restore", target, out+".salvaged", "--salvage")
	rig.FlipBit(t, parts[1], rig.MiB)
	rig.Tool(t, "cp", "--backup", parts[0], out) // another file takes the place of the unfinished one
	alone(t, nil, 1, "--force overwrites it", "restore", target, out)
	rig.Tool(t, "mv", out+"~", out)
	rig.FlipBit(t, parts[0], rig.MiB) // a resumed restore does not fetch it again
	alone(t, nil, 0, "restored r0", "restore", target, out)
	rig.FlipBit(t, parts[0], rig.MiB)
	rig.Same(t, "the restored disk", rig.ReadFile(t, out), image)
	if info, _ := os.Stat(out); info.Sys().(*syscall.Stat_t).Blocks*512 > 48*rig.MiB {
		t.Error("the restored file has no holes")
	}
	alone(t, nil, 0, "intact headers", "archive", "check", target) // it withdraws the fault
	_, listed, _ := strings.Cut(alone(t, nil, 0, "DISK: 96", "archive", "list", target), "\nbackup")
	at := strings.Join(strings.Fields(listed)[:3], " ")
	alone(t, nil, 1, "--force overwrites it", "restore", target, out, "--at", at)
	alone(t, nil, 1, "the nearest recovery point is '"+at, "restore", target, out, "--at", "2h")
	rig.Same(t, "the disk after refusals", rig.ReadFile(t, out), image)
	alone(t, nil, 0, "restored r0", "restore", target, out, "--at", at, "--force")
	rig.Same(t, "the first backup", rig.ReadFile(t, out), first)
	alone(t, nil, 0, "are intact", "archive", "check", target, "--read")

	testutil.Program(t, "nbdcopy")
	alone(t, nil, 0, "", "archive", "open", target, "--writable", "--", "sh", "-c",
		`qemu-io -f raw -c 'write -P 7 1000 100' "$MARS_URI" && nbdcopy "$MARS_URI" `+out)
	copy(image[1000:], bytes.Repeat([]byte{7}, 100))
	rig.Same(t, "the open moment", rig.ReadFile(t, out), image)
}

// A new disk in the place of a target needs one consent, and then takes the backups of all resources.
func TestNewBackupDiskServesAllResources(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...)).Nodes[0]
	target := a.Path("usb")
	for _, res := range []string{"r0", "r1"} {
		a.Adm("create-resource", res, a.Disk(res, rig.MiB))
		a.Adm("wait-resource", res, "is-device")
		a.Adm("backup", res, target)
	}
	rig.Tool(t, "mv", target, target+".first")
	rig.WantSaid(a, 1, "--create", "backup", "r1", target)
	a.Adm("backup", "r0", target, "--force")
	rig.WantSaid(a, 0, "as a full backup", "backup", "r1", target)
	alone(t, nil, 0, "are intact", "archive", "check", target, "--read")
}

// TestArchiveInPools: an encrypted archive follows a move, and becomes a new resource with all its volumes.
func TestArchiveInPools(t *testing.T) {
	testutil.Long(t)
	cl, a, b, c := rig.ThreePools(t)
	dir := rig.WorkDir(t)
	target, writer, reader := dir+"/archive", "--key="+dir+"/writer.key", "--key="+dir+"/restore.key"
	alone(t, nil, 0, "restore.key", "archive", "key", dir)
	a.Adm("create-resource", "r0", "--size=2M", "--on=hosta,hostb")
	b.Adm("set-archive", "r0", target, "7d", writer)
	rig.WantSaid(b, 1, "is encrypted", "set-archive", "r0", target+"e", "7d", "--force")
	rig.WantSaid(a, 1, "is encrypted", "backup", "r0", target, "--force")
	rig.WantSaid(b, 1, "only to "+target, "set-archive", "r0", target+"e", "off")
	a.Adm("add-volume", "r0", "wal", "--size=1M")
	data, wal := a.FillDevice("r0", 2*rig.MiB, 'A'), a.FillDevice("r0.wal", rig.MiB, 'B')
	a.Adm("mark", "r0", "good")
	rig.WantSaid(a, 1, "run the command on hostb", "move", "r0", "hostb", "hostc")
	rig.WantSaid(b, 1, "set-archive r0 off", "set-retention", "r0", "0", "--force")
	rig.WantSaid(b, 0, "hostc continues the archive", "move", "r0", "hostb", "hostc")
	later := a.FillDevice("r0", 2*rig.MiB, 'C')
	c.Adm("archive", "wait", "r0")
	rig.WantSaid(c, 0, "archive: "+target, "timeline", "r0")
	b.WaitFor("has deleted the key", func() bool { return !rig.Exists(filepath.Dir(b.Secret) + "/archive.r0.hostb") })

	alone(t, nil, 1, "give --key FILE", "archive", "list", target)
	alone(t, nil, 1, "cannot decrypt", "restore", target, dir+"/data", writer)
	alone(t, nil, 1, "DISK wal=DISK", "restore", target, dir+"/data", reader)
	alone(t, nil, 0, "restored r0", "restore", target, dir+"/data", "wal="+dir+"/wal", reader)
	rig.Same(t, "the newest moment", rig.ReadFile(t, dir+"/data"), later)
	rig.WantSaid(a, 1, "exists", "restore", target, "--as=r0", reader, "--force")
	b.Adm("restore", target, "--as=r1", "--at=good", "--on=hostb,hostc", reader)
	c.Adm("primary", "r1")
	rig.WantDevice(c, "r1", data)
	rig.WantDevice(c, "r1.wal", wal)
	operator.IsFine(cl)
}
