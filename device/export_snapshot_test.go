package device

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"mars/device/internal/report"
	"mars/device/nbd"
	"mars/internal/format/nbdproto"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/nbdclient"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// exportedSnapshots is a primary whose snapshots are exported.
type exportedSnapshots struct {
	*world
	store *snapshot.Store
	image []byte // content of the resource
}

func newExportedSnapshots(t *testing.T, size int64) *exportedSnapshots {
	s := &exportedSnapshots{image: make([]byte, size)}
	fill(rand.New(rand.NewPCG(1, 2)), s.image)
	s.store = snapshot.Open(snapshot.Config{FS: vfs.OS, StateDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() { s.store.Close() })
	s.world = newWorld(t, 1, size, s.image, func(c *EngineConfig) { c.Snapshots = s.store })
	s.primary()
	return s
}

// take takes a snapshot and exports it.
func (s *exportedSnapshots) take(spec snapshot.Spec) *Export {
	s.t.Helper()
	snap, err := s.e.TakeSnapshot(s.t.Context(), spec)
	must(s.t, err)
	x, err := OpenExport(ExportConfig{Engine: s.e, Snapshot: snap, Resource: "r@" + spec.Name, Dir: s.t.TempDir(), Config: nbd.Config{Log: slog.New(slog.DiscardHandler)}})
	must(s.t, err)
	s.t.Cleanup(func() { x.Stop(context.Background()) })
	return x
}

// overwrite changes blocks of 4 KiB of the resource, on its disk too.
func (s *exportedSnapshots) overwrite(blocks ...int64) {
	s.t.Helper()
	for _, block := range blocks {
		op := nbd.Op{Off: block * 4096, Len: 4096, Data: bytes.Repeat([]byte{byte(block + 1)}, 4096)}
		must(s.t, s.e.Submit([]nbd.Op{op}))
		apply(s.image, &op)
	}
	must(s.t, s.e.WriteBack(s.t.Context()))
}

func dialExport(t *testing.T, x *Export) *nbdclient.Client {
	t.Helper()
	c, err := nbdclient.Dial(t.Context(), nbdclient.Options{Network: "unix", Address: x.Path()})
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func readExport(t *testing.T, c *nbdclient.Client) []byte {
	t.Helper()
	p := make([]byte, c.Size())
	must(t, c.Read(t.Context(), p, 0))
	return p
}

// The export of a snapshot keeps the old content. Only a writable one takes writes, and they reach nothing else. After
// the end of the snapshots their clients get errors.
func TestSnapshotExport(t *testing.T) {
	const size = 1 << 20
	ctx, s := t.Context(), newExportedSnapshots(t, size)
	old, changed := bytes.Clone(s.image), bytes.Clone(s.image)
	fixed, scratch := dialExport(t, s.take(snapshot.Spec{Name: "a"})), dialExport(t, s.take(snapshot.Spec{Name: "b", Writable: true}))
	s.overwrite(0, 7, 8, 255)

	if !fixed.Info().Has(nbdproto.TransReadOnly) || scratch.Info().Has(nbdproto.TransReadOnly) || !scratch.Info().Has(nbdproto.TransTrim|nbdproto.TransFUA) {
		t.Errorf("transmission flags %#x (read-only) and %#x (writable)", fixed.Info().Flags, scratch.Info().Flags)
	}
	for _, err := range []error{fixed.Write(ctx, old[:512], 512), fixed.Trim(ctx, 0, 512), fixed.WriteZeroes(ctx, 0, 512)} {
		wantErr(t, err, syscall.EPERM, "")
	}
	must(t, fixed.Flush(ctx))
	rnd := rand.New(rand.NewPCG(testutil.Seed(t), 3))
	for i := range 100 {
		op := randomOp(rnd, size, 20<<10, 1)
		switch op.Kind {
		case nbd.OpWrite:
			must(t, scratch.Write(ctx, op.Data, op.Off, nbdclient.Flag(i%2)*nbdproto.CmdFlagFUA))
		case nbd.OpTrim:
			must(t, scratch.Trim(ctx, op.Off, op.Len))
		default:
			must(t, scratch.WriteZeroes(ctx, op.Off, op.Len))
		}
		apply(changed, &op)
	}
	must(t, scratch.Flush(ctx))
	must(t, diff(readExport(t, scratch), changed))
	must(t, diff(readExport(t, fixed), old))
	must(t, diff(s.content(), s.image))
	must(t, diff(s.diskContent(), s.image))

	must(t, s.store.EndAll(snapshot.ByOtherDisk, "test"))
	wantErr(t, fixed.Read(ctx, old[:512], 0), syscall.EIO, "")
	wantErr(t, scratch.Write(ctx, old[:512], 0), syscall.EIO, "")
	_, err := OpenExport(ExportConfig{Snapshot: s.store.Get("a"), Resource: "r", Dir: t.TempDir()})
	wantErr(t, err, syscall.EINVAL, "")
}

// nbdinfo and qemu-img show the changes since each older snapshot of a user, and the holes.
func TestSnapshotMaps(t *testing.T) {
	output := func(name string, args ...string) string {
		t.Helper()
		out, err := exec.Command(testutil.Program(t, name), args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %q: %v\n%s", name, args, err, out)
		}
		return strings.Join(strings.Fields(string(out)), " ")
	}
	s := newExportedSnapshots(t, 16*4096)
	s.take(snapshot.Spec{Name: "mon"})
	s.overwrite(1, 2)
	_, err := s.e.TakeSnapshot(t.Context(), snapshot.Spec{Name: ".verify"})
	must(t, err)
	s.take(snapshot.Spec{Name: "tue"})
	s.overwrite(15)
	x, content := s.take(snapshot.Spec{Name: "wed"}), bytes.Clone(s.image)
	s.overwrite(2, 9)
	scratch := s.take(snapshot.Spec{Name: "thu", Writable: true})
	uri := "nbd+unix:///?socket=" + x.Path()

	if got, want := output("nbdinfo", "--no-content", uri), "contexts: base:allocation qemu:dirty-bitmap:mon qemu:dirty-bitmap:tue is_rotational"; !strings.Contains(got, want) {
		t.Errorf("nbdinfo prints %s, want %s", got, want)
	}
	for bitmap, want := range map[string]string{
		"mon": "0 4096 0 clean 4096 8192 1 dirty 12288 49152 0 clean 61440 4096 1 dirty",
		"tue": "0 61440 0 clean 61440 4096 1 dirty",
	} {
		if got := output("nbdinfo", "--map=qemu:dirty-bitmap:"+bitmap, uri); got != want {
			t.Errorf("changes since %s: %s, want %s", bitmap, got, want)
		}
	}
	// qemu shows dirty ranges as ranges without data.
	options := fmt.Sprintf("driver=nbd,server.type=unix,server.path=%s,x-dirty-bitmap=qemu:dirty-bitmap:tue", x.Path())
	if got := output("qemu-img", "map", "--output=json", "--image-opts", options); !regexp.MustCompile(`^\[\{ "start": 0, "length": 61440,[^}]*"data": true[^}]*\}, \{ "start": 61440, "length": 4096,[^}]*"data": false[^}]*\}\]$`).MatchString(got) {
		t.Errorf("qemu-img map of the changes since tue: %s", got)
	}

	file := filepath.Join(t.TempDir(), "copy")
	output("qemu-img", "convert", "-f", "raw", uri, file)
	got, err := os.ReadFile(file)
	must(t, err)
	must(t, diff(got, content))

	// Writes to a writable snapshot are changes, too.
	must(t, dialExport(t, scratch).Trim(t.Context(), 4*4096, 4096))
	uri = "nbd+unix:///?socket=" + scratch.Path()
	for context, want := range map[string]string{
		"base:allocation":       "0 16384 0 data 16384 4096 3 hole,zero 20480 45056 0 data",
		"qemu:dirty-bitmap:wed": "0 8192 0 clean 8192 4096 1 dirty 12288 4096 0 clean 16384 4096 1 dirty 20480 16384 0 clean 36864 4096 1 dirty 40960 24576 0 clean",
	} {
		if got := output("nbdinfo", "--map="+context, uri); got != want {
			t.Errorf("%s of the writable snapshot: %s, want %s", context, got, want)
		}
	}

	// A new snapshot with the name of a deleted one is not older.
	b := newSnapshotBackend(s.store.Get("wed"), report.NewGracePeriod(t.Context()))
	must(t, s.store.Delete("tue"))
	s.take(snapshot.Spec{Name: "tue"})
	_, err = b.DirtyExtents("tue", nil, 0, 4096, 1)
	wantErr(t, err, syscall.EIO, "deleted")
}
