package admin

import (
	"context"
	"path/filepath"
	"time"

	"github.com/fsnotify/fsnotify"

	"mars/internal/admin/change"
	"mars/internal/admin/control"
	"mars/internal/admin/refusal"
	"mars/internal/admin/rules"
	"mars/internal/input"
	"mars/internal/schema"
	"mars/symlinktree"
)

var annotationKey = input.Pattern(`^[A-Za-z0-9][A-Za-z0-9._-]{0,159}$`)

// Annotate stores a text of up to 1023 bytes for programs on all nodes; marsd only replicates it. An empty text
// deletes the annotation. The key has up to 160 letters, digits, '.', '_' and '-', and should begin with the name of
// the program. Of two changes at the same time on two nodes, one wins.
func (c *Client) Annotate(ctx context.Context, key, text string) error {
	_, err := c.onCluster(ctx, "set-link", rules.Access{}, Options{}, func(_ context.Context, s *control.Session) error {
		if !annotationKey().MatchString(key) || len(text) > symlinktree.MaxNewValue {
			return refusal.Usage("annotation %.200q: the key is not valid, or the text is too long", key)
		}
		link := schema.Userspace.Of(key)
		if text == "" {
			return s.Apply(rules.DeleteAll(s.Tree, link.Path))
		}
		return s.Apply([]change.Op{change.Set(link.To(text))})
	})
	return err
}

// Annotations returns the texts of Annotate that have reached this node, by key. marsd need not run.
func (c *Client) Annotations(ctx context.Context) (map[string]string, error) {
	all := make(map[string]string)
	_, err := c.onCluster(ctx, "get-link", rules.Access{ReadOnly: true}, Options{}, func(_ context.Context, s *control.Session) error {
		for at := range schema.Userspace.In(s.Tree.List(schema.UserspaceDir.Path)) {
			all[at.Key] = schema.Userspace.Of(at.Key).Text(s.Tree)
		}
		return nil
	})
	return all, err
}

// Bounds of the pause between two calls of the function of WatchAnnotations.
const (
	minWatchPause = 50 * time.Millisecond
	maxWatchPause = 5 * time.Second
)

// WatchAnnotations calls done with all annotations: at once, after changes, and at least every five seconds. It
// returns when done returns true, or with the error of ctx.
func (c *Client) WatchAnnotations(ctx context.Context, done func(map[string]string) bool) error {
	s, err := c.open("get-link", rules.Access{ReadOnly: true}, Options{})
	if err != nil {
		return publicError(err)
	}
	var events chan fsnotify.Event // nil if the kernel cannot watch the directory: then the timer finds changes
	if w, err := fsnotify.NewBufferedWatcher(1024); err == nil {
		defer w.Close()
		if w.Add(filepath.Join(s.Tree.Root(), schema.UserspaceDir.Path)) == nil {
			events = w.Events
		}
	}
	for {
		for len(events) > 0 {
			<-events
		}
		if all, err := c.Annotations(ctx); err != nil || done(all) {
			return err
		}
		select {
		case <-events:
			time.Sleep(minWatchPause)
		case <-time.After(maxWatchPause):
		case <-ctx.Done():
		}
	}
}
