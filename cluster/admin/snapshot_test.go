package admin_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os/exec"
	"path/filepath"
	"testing"

	"mars/cluster"
	"mars/cluster/admin"
	"mars/internal/format/schema"
	"mars/internal/sys/nbdclient"
	"mars/symlinktree"
	"mars/transport"
)

// start runs marsd on the node until the test ends.
func (n node) start(t *testing.T) *symlinktree.Tree {
	cfg, dir := cluster.DefaultConfig(n.root, "hosta"), t.TempDir()
	cfg.SecretFile, cfg.NBDDir, cfg.Gossip, cfg.Log = filepath.Join(dir, "secret"), dir, false, slog.New(slog.DiscardHandler)
	cfg.Network.Listen = func(string, string) (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }
	marsd, err := cluster.NewNode(cfg)
	if err = errors.Join(err, transport.WriteSecret(cfg.SecretFile, transport.NewSecret())); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- marsd.Run(t.Context()) }()
	select {
	case <-marsd.Ready():
		t.Cleanup(func() { <-ended })
	case err := <-ended:
		t.Fatal(err)
	}
	return marsd.Tree()
}

// TestSnapshots runs the operations on snapshots against marsd.
func TestSnapshots(t *testing.T) {
	t.Parallel()
	n, ctx := primaryNode(t), t.Context()
	tree := n.start(t)
	taken, _, err := n.TakeSnapshot(ctx, "r0", "s", admin.SnapshotOptions{})
	if list, _ := n.Snapshots(ctx, "r0"); err != nil || len(list) != 1 || list[0].Name != "s" || taken.Size != 1<<20 || taken.Time.IsZero() {
		t.Fatalf("took %+v with error %v, and found %+v", taken, err, list)
	}
	if _, _, err := n.TakeSnapshot(ctx, "r0", "s", admin.SnapshotOptions{}); admin.CodeOf(err) != admin.CodeExists {
		t.Errorf("the same name again: %v", err)
	}
	write := func(ctx context.Context, s admin.Snapshot) error {
		c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: s.Socket, Export: "r0@" + s.Name})
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Write(ctx, make([]byte, 4096), 0)
	}
	if _, err := n.WithSnapshot(ctx, "r0", admin.SnapshotOptions{}, write); err == nil {
		t.Error("a read-only snapshot has taken a write")
	}

	interrupted, interrupt := context.WithCancel(ctx)
	for i, c := range []struct {
		ctx      context.Context
		test     func(context.Context, admin.Snapshot) error
		want     admin.Code
		recorded int
	}{
		{ctx, write, "", 0},
		{ctx, func(context.Context, admin.Snapshot) error { return exec.Command("sh", "-c", "exit 7").Run() }, admin.CodeFailed, 7},
		{interrupted, func(context.Context, admin.Snapshot) error { interrupt(); return nil }, admin.CodeFailed, 7},
		{ctx, func(ctx context.Context, s admin.Snapshot) error {
			if _, err := n.DeleteSnapshot(ctx, "r0", s.Name, admin.Options{}); admin.CodeOf(err) != admin.CodeInUse {
				t.Errorf("deleting the snapshot of a rehearsal: %v", err)
			}
			return errorOf(n.DeleteSnapshot(ctx, "r0", s.Name, admin.Options{Force: true}))
		}, admin.CodePrecondition, 7},
	} {
		_, err := n.Rehearse(c.ctx, "r0", admin.Options{}, c.test)
		_, _ = tree.Rescan()
		if last, ok := schema.Rehearsed.Of("r0", "hosta").Lookup(tree); admin.CodeOf(err) != c.want || !ok || last.Code != c.recorded {
			t.Errorf("rehearsal %d has error %v, and the record is %v; want %q and exit code %d", i, err, last, c.want, c.recorded)
		}
	}
	for range 2 {
		_, err := n.DeleteSnapshot(ctx, "r0", "s", admin.Options{})
		if list, _ := n.Snapshots(ctx, "r0"); err != nil || len(list) > 0 {
			t.Errorf("after a deletion with error %v there are %+v", err, list)
		}
	}
}
