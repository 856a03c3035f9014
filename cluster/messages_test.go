package cluster

import (
	"testing"

	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// withoutReasons is a tree as an older release sees it.
type withoutReasons struct{ *symlinktree.Snapshot }

func (t withoutReasons) Get(path string) (string, bool) {
	if _, isReason, _ := message.KeyOf(path); isReason {
		return "", false
	}
	return t.Snapshot.Get(path)
}

// checkReasons checks the messages that node publishes until stop is called. One whose key has codes needs a reason. If it
// still has the words of an older release, the code has to be the one that these words stand for.
func checkReasons(t *testing.T, tree *symlinktree.Tree, node string) (stop func()) {
	changed, unsubscribe := tree.Subscribe()
	seq, begun, end := tree.Seq(), tree.Clock().Now(), make(chan struct{})
	go func() {
		for {
			select {
			case <-end:
				return
			case <-changed:
			}
			var list []symlinktree.Entry
			list, seq, _ = tree.Since(seq)
			for _, e := range list {
				key, isReason, ok := message.KeyOf(e.Path)
				if !ok || isReason {
					continue
				}
				s, source := tree.Snapshot(), message.Of(schema.Find(e.Path).Res, node)
				m, old := source.Get(s, key), source.Get(withoutReasons{s}, key).Reason
				if e.Path != source.Link(key) || old.Code == "" || m.Lamport < begun {
					continue
				}
				_, hasReason := s.Get(source.ReasonLink(key))
				if !hasReason && key == message.KeyTree {
					continue // the node could not write it, and peers return its links one by one; see TestUnwritableTree
				}
				if !hasReason {
					t.Errorf("%s has no reason: %s", e.Path, m.Text)
				} else if old.Code != message.Other && old.Code != message.TreeFails && old.Code != m.Reason.Code {
					t.Errorf("%s has the reason %v, and older releases take it for %v: %s", e.Path, m.Reason, old, m.Text)
				}
			}
		}
	}()
	return func() {
		end <- struct{}{}
		unsubscribe()
	}
}
