package admin

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/fsnotify/fsnotify"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

var annotationKey = input.Pattern(`^[A-Za-z0-9][A-Za-z0-9._-]{0,159}$`)

// Annotate stores a text of up to 1023 bytes for programs on all nodes; marsd only replicates it. An empty text
// deletes the annotation. The key has up to 160 letters, digits, '.', '_' and '-', and should begin with the name of
// the program. Of two changes at the same time on two nodes, one wins.
func (c *Client) Annotate(ctx context.Context, key, text string) error {
	_, err := c.set(ctx, setting.AnyLink.Row, "", Options{}, func(_ context.Context, s *control.Session) error {
		if !annotationKey().MatchString(key) || len(text) > symlinktree.MaxNewValue {
			return refusal.Usage("annotation %.200q: the key is not valid, or the text is too long", key)
		}
		s = s.Quietly()
		link := schema.Userspace.Of(key)
		if text == "" {
			return s.Apply(rules.DeleteAll(s.Tree, link.Path))
		}
		return s.Apply([]change.Op{change.Set(link.To(text))})
	})
	return err
}

// Annotation returns one text of Annotate; "" if it has not reached this node. marsd need not run.
func (c *Client) Annotation(ctx context.Context, key string) (text string, err error) {
	_, err = c.onCluster(ctx, "get-link", rules.Access{ReadOnly: true}, Options{}, func(_ context.Context, s *control.Session) error {
		if annotationKey().MatchString(key) {
			text = schema.Userspace.Of(key).Text(s.Tree)
		}
		return nil
	})
	return text, err
}

// Annotations returns the texts of Annotate that have reached this node, by key. marsd need not run.
func (c *Client) Annotations(ctx context.Context) (map[string]string, error) {
	return c.SelectAnnotations(ctx, anyKey)
}

func anyKey(string) bool { return true }

// SelectAnnotations returns the annotations whose keys match. It does not read the other texts.
func (c *Client) SelectAnnotations(ctx context.Context, match func(key string) bool) (map[string]string, error) {
	all := make(map[string]string)
	_, err := c.onCluster(ctx, "get-link", rules.Access{ReadOnly: true}, Options{}, func(_ context.Context, s *control.Session) error {
		files, err := s.Env.FS.ReadDir(filepath.Join(s.Tree.Root(), schema.UserspaceDir.Path))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		for _, f := range files {
			if link := schema.Userspace.Of(f.Name()); match(f.Name()) && link.Exists(s.Tree) {
				all[f.Name()] = link.Text(s.Tree)
			}
		}
		return err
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
	return c.WatchSelectedAnnotations(ctx, anyKey, done)
}

// WatchSelectedAnnotations works like WatchAnnotations, but watches and passes only the keys that match.
func (c *Client) WatchSelectedAnnotations(ctx context.Context, match func(key string) bool, done func(map[string]string) bool) error {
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
		if all, err := c.SelectAnnotations(ctx, match); err != nil || done(all) {
			return err
		}
		awaitChange(ctx, events, match)
	}
}

// awaitChange returns after a change of a key that matches, after maxWatchPause, or when ctx ends.
func awaitChange(ctx context.Context, events <-chan fsnotify.Event, match func(key string) bool) {
	ctx, cancel := context.WithTimeout(ctx, maxWatchPause)
	defer cancel()
	for {
		select {
		case e := <-events:
			if match(filepath.Base(e.Name)) {
				time.Sleep(minWatchPause)
				return
			}
		case <-ctx.Done():
			return
		}
	}
}
