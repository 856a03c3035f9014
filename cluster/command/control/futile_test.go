package control

import (
	"log/slog"
	"testing"
	"time"

	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// A busy machine must not end a command.
func TestWaitOutlastsSlowTree(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	for fault, ends := range map[error]bool{message.ErrTreeSlow: false, message.ErrTreeHangs: true} {
		tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{FS: vfs.OS, Node: "a", Log: log})
		if err == nil {
			err = tree.Set(schema.Time.Of("b").To(tree.Clock().Now()))
		}
		if err != nil {
			t.Fatal(err)
		}
		board := message.Board{Source: message.OfNode("b"), Tree: tree, Log: log, Now: time.Now}
		board.Publish(message.Set{message.KeyTree: message.DescribeTreeFault(vfs.OS, "/mars", fault)})
		if err := InDaemon("test", tree, Env{}, log).WhileWritable("b").Watch(); (err != nil) != ends {
			t.Errorf("%v: the wait ends with %v", fault, err)
		}
	}
}
