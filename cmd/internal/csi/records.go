package csi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"mars/cluster/admin"
)

// table is one kind of record, and the prefix of its annotations. Records are stored as JSON, so fields keep their
// names.
type table[T any] string

const (
	volumes table[volumeRecord] = "csi-volume-" // by volume; the controller writes them
	tasks   table[task]         = "csi-task-"   // by the name of the task; the controller or a node writes them
	results table[result]       = "csi-result-" // by the token of the task; its node writes them
	stages  table[stage]        = "csi-stage-"  // by volume and node; that node writes them
	targets table[target]       = "csi-target-" // by volume, path and node; that node writes them
	formats table[string]       = "csi-format-" // by volume: its file system, or a state from format.go

	// By volume and node: a path that the kubelet regards as staged, although the driver has removed a failed mount
	// there.
	restages table[string] = "csi-restage-"
)

// volumeRecord exists from before the driver makes a resource until it has deleted that.
type volumeRecord struct {
	Size       int64 // at the creation
	Parameters parameters
	Class      string `json:",omitzero"` // see classID
	Source     source `json:",omitzero"`
	Ready      bool   // the creation has finished
}

// source is the initial content of a volume: a snapshot, or another volume at a point in time.
type source struct {
	Snapshot string `json:",omitzero"`
	Volume   string `json:",omitzero"`
	At       string `json:",omitzero"` // empty: the present
}

// action is the kind of a task.
type action string

const (
	keepSnapshot action = "snapshot"  // take the snapshot, and keep it as long as the task exists
	copySnapshot action = "copy"      // copy the snapshot to the volume For
	setRetention action = "retention" // set the retention of the volume
	flushMount   action = "flush"     // write the cache of the staged volume
	failOver     action = "failover"  // become the primary of the volume, within MaxLoss
)

// task is work that only one node can do.
type task struct {
	Token     string // VOLUME.RANDOM, so that a later task of the same name has another result
	Action    action
	Host      string
	Volume    string
	For       string          `json:",omitzero"` // the volume whose creation needs it; empty for a CSI snapshot
	Snapshot  string          `json:",omitzero"`
	At        string          `json:",omitzero"`
	Retention admin.Retention `json:",omitzero"`
	MaxLoss   string          `json:",omitzero"`
}

// result exists from before a node begins a task until it has cleaned up after the task.
type result struct {
	Task  task
	Done  bool
	Code  codes.Code `json:",omitzero"`
	Error string     `json:",omitzero"`
	Size  int64      `json:",omitzero"` // of a snapshot
	Time  time.Time  `json:",omitzero"` // of a snapshot
}

// stage records that a node has mounted a volume at a path, or is about to. Without a path, the node is handing the
// volume over.
type stage struct {
	Volume, Host, Path string
	Done               bool   `json:",omitzero"` // the steps after the mount have succeeded
	Opens              bool   `json:",omitzero"` // the node attaches the device remotely, and need not be the primary
	MaxLoss            string `json:",omitzero"` // from the context of the volume
}

// target says that a node has given a pod a volume with automatic failover.
type target struct {
	Volume, Host string
	Path         string // the kubelet makes the UID of the pod one of its elements
	Stale        bool   `json:",omitzero"` // the mount has failed
}

func stageKey(volume, host string) string { return volume + "." + host }

// decode returns the records among the annotations.
func (t table[T]) decode(annotations map[string]string) (map[string]T, error) {
	records := make(map[string]T)
	for key, text := range annotations {
		if id, ok := strings.CutPrefix(key, string(t)); ok {
			var record T
			if err := json.Unmarshal([]byte(text), &record); err != nil {
				return nil, fmt.Errorf("read the annotation %s: %w", key, err)
			}
			records[id] = record
		}
	}
	return records, nil
}

// starting returns the test for the keys of the records whose IDs begin with a prefix.
func (t table[T]) starting(prefix string) func(key string) bool {
	return func(key string) bool { return strings.HasPrefix(key, string(t)+prefix) }
}

// list returns the records whose IDs begin with a prefix, and reads no others.
func (t table[T]) list(ctx context.Context, c *admin.Client, prefix string) (map[string]T, error) {
	return t.listFunc(ctx, c, func(id string) bool { return strings.HasPrefix(id, prefix) })
}

// listFunc returns the records whose IDs pass a test, and reads no others.
func (t table[T]) listFunc(ctx context.Context, c *admin.Client, wanted func(id string) bool) (map[string]T, error) {
	annotations, err := c.SelectAnnotations(ctx, func(key string) bool {
		id, ok := strings.CutPrefix(key, string(t))
		return ok && wanted(id)
	})
	if err != nil {
		return nil, err
	}
	return t.decode(annotations)
}

func (t table[T]) get(ctx context.Context, c *admin.Client, id string) (record T, found bool, err error) {
	text, err := c.Annotation(ctx, string(t)+id)
	if text == "" {
		return record, false, err
	}
	records, err := t.decode(map[string]string{string(t) + id: text})
	return records[id], err == nil, err
}

// find is get that asks the other nodes before it reports a record as missing. The controller may have moved to a node
// whose tree is not current.
func (t table[T]) find(ctx context.Context, c *admin.Client, id string) (record T, found bool, err error) {
	if record, found, err = t.get(ctx, c, id); found || err != nil {
		return record, found, err
	}
	if _, err := c.WaitCluster(ctx, admin.WaitClusterOptions{}); err != nil {
		return record, false, err
	}
	return t.get(ctx, c, id)
}

// await waits until the records whose IDs begin with a prefix fulfil a condition.
func (t table[T]) await(ctx context.Context, c *admin.Client, prefix string, done func(map[string]T) bool) (err error) {
	if ended := c.WatchSelectedAnnotations(ctx, t.starting(prefix), func(annotations map[string]string) bool {
		var records map[string]T
		records, err = t.decode(annotations)
		return err != nil || done(records)
	}); ended != nil {
		return ended
	}
	return err
}

func (t table[T]) put(ctx context.Context, c *admin.Client, id string, record T) error {
	text, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return c.Annotate(ctx, string(t)+id, string(text))
}

func (t table[T]) delete(ctx context.Context, c *admin.Client, id string) error {
	return c.Annotate(ctx, string(t)+id, "")
}

// deleteAll deletes the records whose IDs begin with a prefix.
func (t table[T]) deleteAll(ctx context.Context, c *admin.Client, prefix string) error {
	records, err := t.list(ctx, c, prefix)
	for id := range records {
		deleteErr := t.delete(ctx, c, id)
		err = cmp.Or(err, deleteErr)
	}
	return err
}
