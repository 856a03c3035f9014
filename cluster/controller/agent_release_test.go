package controller

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The agent deletes the logs of a deleted resource in whichever order the links of the deletion arrive, and keeps the
// log of a new resource of that name.
func TestDeleteLogs(t *testing.T) {
	const r = symlinktree.Resource("r")
	size, placed, disk := schema.Size.Of(r).Path, schema.Placed.Of(r).Path, schema.Disk.Of(r, "b").Path
	for name, order := range map[string][]string{
		"placement last":  {disk, size, placed},
		"size last":       {disk, placed, size},
		"the member last": {placed, size, disk},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
			must(err)
			spec := conf.Pool{Name: "p", Kind: conf.DirPool, Place: t.TempDir()}
			a := newAgent(Node{Tree: tree, Log: slog.New(slog.DiscardHandler)}, []conf.Pool{spec})
			replica := schema.PlacedReplica{Host: "a", Pool: "p", ID: "abcdefgh"}
			must(tree.Set(schema.Address.Of("a").Path, "127.0.0.1"))
			must(tree.Set(schema.MaxNr.Of(r).To(1)))
			must(tree.Set(schema.Size.Of(r).To(4096)))
			must(tree.Set(disk, "/dev/b"))
			must(tree.Set(schema.Placed.Of(r).To(schema.Placement{Size: 4096, FirstLog: 1, Creator: replica.ID,
				Replicas: []schema.PlacedReplica{replica}})))
			must(tree.Set(schema.Release.Of(r, replica.ID).To(schema.ReleasedDisks{Host: "a", Pool: "p"})))
			oldLog, newLog := filepath.Join(tree.Root(), schema.Log.Of(r, 1, "a").Path), filepath.Join(tree.Root(), schema.Log.Of(r, 9, "a").Path)
			isFile := func(name string) bool {
				st, err := os.Lstat(name)
				return err == nil && st.Mode().IsRegular()
			}
			must(os.WriteFile(oldLog, []byte("records"), 0o600))

			for i, path := range order {
				must(tree.Delete(path))
				must(a.reconcile(t.Context(), r))
				if complete := i == len(order)-1; isFile(oldLog) == complete {
					t.Fatalf("after the deletion of %s: the log exists = %v", order[:i+1], complete)
				}
			}

			must(os.WriteFile(newLog, nil, 0o600))
			must(tree.Set(schema.MaxNr.Of(r).To(9)))
			must(a.reconcile(t.Context(), r))
			if !isFile(newLog) {
				t.Error("the agent has deleted the log of a new resource whose size has not arrived yet")
			}
		})
	}
}
