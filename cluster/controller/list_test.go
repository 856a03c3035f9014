package controller

import (
	"context"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/model/space"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/testkit/crashfs"
	"mars/symlinktree"
)

const poolDir = "/pool"

// newNode returns the node a, with a file system in memory.
func newNode(t *testing.T) Node {
	t.Helper()
	fs := crashfs.New(1)
	if err := fs.MkdirAll(poolDir); err != nil {
		t.Fatal(err)
	}
	tree, err := symlinktree.Open("/mars", symlinktree.Options{FS: fs, Node: "a", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	node := Node{Tree: tree, Env: control.Env{FS: fs}, Log: slog.New(slog.DiscardHandler)}
	write(t, node, linkTo(schema.Address.Of("a").Path, "127.0.0.1"))
	return node
}

func write(t *testing.T, node Node, links ...link) {
	t.Helper()
	for _, l := range links {
		var err error
		if l.value == symlinktree.Deleted {
			err = node.Tree.Delete(l.path)
		} else {
			err = node.Tree.Set(l.path, l.value)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// all returns the controllers of a marsd with a pool.
func all(node Node, cron time.Duration) []*Controller {
	pool := conf.Pool{Name: "p", Kind: conf.DirPool, Place: poolDir, Limit: 1 << 20}
	settings := Maintenance{Pools: []conf.Pool{pool}, Cron: cron, AliveWindow: time.Minute}
	resyncs := ResyncHost{Room: func() space.ResyncRoom { return space.ResyncRoom{} }, Wake: func(symlinktree.Resource) {}}
	return append(replication(node, Host{Resyncs: resyncs}), maintenance(node, settings)...)
}

func TestArchitectureListsAllControllers(t *testing.T) {
	page, err := os.ReadFile("../../docs/internals/ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "\n| controller |")
	table, _, _ = strings.Cut(table, "\n\n")
	var listed, want []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\|").FindAllStringSubmatch(table, -1) {
		listed = append(listed, row[1])
	}
	for _, c := range all(newNode(t), time.Hour) {
		want = append(want, c.Name)
	}
	if !slices.Equal(listed, want) {
		t.Errorf("the page lists %q, and marsd runs %q", listed, want)
	}
}

// After the start, the healthy resources of an idle node get no pass, and no link of theirs is written.
func TestIdleResourcesGetNoPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const resources = 500
		node := newNode(t)
		for i := range resources {
			r := symlinktree.Resource("r" + strconv.Itoa(i))
			write(t, node,
				linkTo(schema.Size.Of(r).To(4096)),
				linkTo(schema.Primary.Of(r).To("a")),
				linkTo(schema.Disk.Of(r, "a").Path, "/dev/"+string(r)),
				linkTo(schema.SyncStatus.Of(r, "a").To(4096)),
				linkTo(schema.AutoResync.Of(r).To(true)))
		}
		var passes atomic.Int64
		controllers := all(node, 0)
		for _, c := range controllers {
			reconcile := c.Reconcile
			c.Reconcile = func(ctx context.Context, key string) (time.Duration, error) {
				if schema.Size.Of(symlinktree.Resource(key)).Exists(node.Tree) {
					passes.Add(1)
				}
				return reconcile(ctx, key)
			}
		}
		go Run(t.Context(), node.Tree, controllers)

		synctest.Sleep(5 * time.Second)
		if n := passes.Swap(0); n < resources {
			t.Errorf("only %d passes at the start", n)
		}
		seq := node.Tree.Seq()
		synctest.Sleep(time.Minute)
		changes, _, _ := node.Tree.Since(seq)
		changes = slices.DeleteFunc(changes, func(e symlinktree.Entry) bool { return schema.Find(e.Path).Res == "" })
		if n := passes.Load(); n > 0 || len(changes) > 0 {
			t.Errorf("%d passes in an idle minute, which have written %v", n, changes)
		}
	})
}
