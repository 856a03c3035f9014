package admin_test

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/admin"
)

// node is a node of a cluster without a running marsd. It is primary of r0.
type node struct {
	*admin.Client
	root, disk string
}

// short makes the wait for a starting marsd short.
var short = admin.Options{Timeout: 50 * time.Millisecond}

func primaryNode(t *testing.T) node {
	config, remove := newNode()
	t.Cleanup(remove)
	n := node{admin.New(config), config.Root, filepath.Join(t.TempDir(), "disk")}
	err := os.WriteFile(n.disk, make([]byte, 1<<20), 0o600)
	if err == nil {
		_, err = n.CreateCluster(t.Context(), admin.ClusterOptions{Address: "192.0.2.1"})
	}
	if err == nil {
		_, err = n.CreateResource(t.Context(), "r0", admin.DiskOptions{Options: short, Disk: n.disk})
	}
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// links returns the values of all links and the names of all files, without the requests to marsd.
func (n node) links(t *testing.T) map[string]string {
	all := make(map[string]string)
	err := filepath.WalkDir(n.root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && !strings.Contains(path, "/local-") {
			all[path], _ = os.Readlink(path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func errorOf(_ admin.Result, err error) error { return err }

// TestCodes: each refusal has its code, and changes nothing.
func TestCodes(t *testing.T) {
	n, ctx := primaryNode(t), t.Context()
	before := n.links(t)
	disk := func(o admin.DiskOptions) admin.DiskOptions { o.Options = short; return o }
	negative := -time.Second
	_, failover := n.Failover(ctx, []string{"r0"}, admin.FailoverOptions{MaxLoss: &negative})
	_, noResource := n.Failover(ctx, nil, admin.FailoverOptions{})
	_, status := n.Status(ctx, "r9", admin.Options{})
	for name, c := range map[string]struct {
		err  error
		want admin.Code
	}{
		"unknown resource":       {errorOf(n.Down(ctx, "r9", short)), admin.CodeNotFound},
		"its status":             {status, admin.CodeNotFound},
		"unknown host":           {errorOf(n.Down(ctx, "r0", admin.Options{Host: "hostz"})), admin.CodeNotFound},
		"missing disk":           {errorOf(n.CreateResource(ctx, "r1", disk(admin.DiskOptions{Disk: n.disk + "2"}))), admin.CodeNotFound},
		"missing root":           {errorOf(admin.New(admin.Config{Root: n.root + "2", Node: "hosta"}).Up(ctx, "r0", short)), admin.CodeNotFound},
		"name with another disk": {errorOf(n.CreateResource(ctx, "r0", disk(admin.DiskOptions{FileSize: 1 << 20}))), admin.CodeExists},
		"second cluster":         {errorOf(n.JoinCluster(ctx, "hostz", admin.ClusterOptions{PeerAddress: "192.0.2.9"})), admin.CodeExists},
		"disk of another one":    {errorOf(n.CreateResource(ctx, "r1", disk(admin.DiskOptions{Disk: n.disk}))), admin.CodeInUse},
		"resource with members":  {errorOf(n.DeleteResource(ctx, "r0", admin.DeleteOptions{})), admin.CodeInUse},
		"host with resources":    {errorOf(n.LeaveCluster(ctx, short)), admin.CodeInUse},
		"no marsd":               {errorOf(n.Resize(ctx, "r0", admin.ResizeOptions{Options: short})), admin.CodePrecondition},
		"switch stays on":        {n.Wait(ctx, "r0", "fetch-off", short), admin.CodeTimeout},
		"bad name":               {errorOf(n.Up(ctx, "r0,r1", short)), admin.CodeInvalid},
		"no disk":                {errorOf(n.CreateResource(ctx, "r1", disk(admin.DiskOptions{}))), admin.CodeInvalid},
		"disk and file":          {errorOf(n.CreateResource(ctx, "r1", disk(admin.DiskOptions{Disk: n.disk, FileSize: 1 << 20}))), admin.CodeInvalid},
		"odd size":               {errorOf(n.Resize(ctx, "r0", admin.ResizeOptions{Size: 1000})), admin.CodeInvalid},
		"bad activity":           {errorOf(n.Pause(ctx, "r0", "all", admin.SwitchOptions{})), admin.CodeInvalid},
		"bad condition":          {n.Wait(ctx, "r0", "ready", short), admin.CodeInvalid},
		"negative timeout":       {errorOf(n.Up(ctx, "r0", admin.Options{Timeout: -1})), admin.CodeInvalid},
		"negative limit":         {failover, admin.CodeInvalid},
		"no resource":            {noResource, admin.CodeInvalid},
	} {
		var e *admin.Error
		if !errors.As(c.err, &e) || e.Code != c.want || admin.CodeOf(c.err) != c.want {
			t.Errorf("%s: error %v with code %q, want %q", name, c.err, admin.CodeOf(c.err), c.want)
		}
	}
	if after := n.links(t); !maps.Equal(before, after) {
		t.Errorf("refused operations have changed the tree:\n%v\n%v", before, after)
	}
}

// TestDryRunAndRepeat: a dry run changes nothing and returns the changes of the real run. A repetition succeeds and leaves
// the values of all links as they are.
func TestDryRunAndRepeat(t *testing.T) {
	n, ctx := primaryNode(t), t.Context()
	other := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(other, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, op := range []func(admin.Options) (admin.Result, error){
		func(o admin.Options) (admin.Result, error) {
			return n.CreateResource(ctx, "r1", admin.DiskOptions{Options: o, Disk: other})
		},
		func(o admin.Options) (admin.Result, error) {
			return n.Pause(ctx, "r1", admin.ActivityFetch, admin.SwitchOptions{Options: o})
		},
		func(o admin.Options) (admin.Result, error) {
			return n.Resume(ctx, "r1", admin.ActivityFetch, admin.SwitchOptions{Options: o, AllMembers: true})
		},
		func(o admin.Options) (admin.Result, error) { return n.Detach(ctx, "r1", o) },
		func(o admin.Options) (admin.Result, error) { return n.Attach(ctx, "r1", o) },
		func(o admin.Options) (admin.Result, error) { return n.Secondary(ctx, "r1", o) },
		func(o admin.Options) (admin.Result, error) { return n.Down(ctx, "r1", o) },
		func(o admin.Options) (admin.Result, error) { return n.Up(ctx, "r1", o) },
		func(o admin.Options) (admin.Result, error) {
			o.Force = true
			return n.DeleteResource(ctx, "r1", admin.DeleteOptions{Options: o})
		},
	} {
		real := admin.Options{NoWait: true, Timeout: short.Timeout}
		dry := real
		dry.DryRun = true
		before := n.links(t)
		planned, err := op(dry)
		if err != nil || len(planned.Changes) == 0 || !maps.Equal(before, n.links(t)) {
			t.Fatalf("operation %d: the dry run has error %v and %d changes, or has changed the tree", i, err, len(planned.Changes))
		}
		done, err := op(real)
		after := n.links(t)
		if err != nil || !slices.EqualFunc(planned.Changes, done.Changes, sameButIDs) || maps.Equal(before, after) {
			t.Fatalf("operation %d: error %v, changes %q, want %q", i, err, done.Changes, planned.Changes)
		}
		if _, err := op(real); err != nil || !maps.Equal(after, n.links(t)) {
			t.Errorf("operation %d: the repetition has error %v, or has changed the tree", i, err)
		}
	}
	if names, err := n.Resources(ctx); err != nil || !slices.Equal(names, []string{"r0"}) {
		t.Errorf("resources are %q, error %v, want r0", names, err)
	}
}

// TestContext: a wait reports its progress, and ends with the cause of its context.
func TestContext(t *testing.T) {
	n := primaryNode(t)
	ctx, cancel := context.WithCancel(t.Context())
	var progress admin.Event
	c := admin.New(admin.Config{Root: n.root, Node: "hosta", Observer: func(e admin.Event) { progress = e; cancel() }})
	if err := c.Wait(ctx, "r0", "fetch-off", admin.Options{}); !errors.Is(err, context.Canceled) || admin.CodeOf(err) != admin.CodeFailed {
		t.Errorf("a cancelled wait has error %v with code %q", err, admin.CodeOf(err))
	}
	if progress.Kind != admin.EventProgress || progress.Resource != "r0" || !strings.Contains(progress.Text, "connect is 1") {
		t.Errorf("the event is %+v, want the progress of the wait", progress)
	}
	if result, err := c.Down(ctx, "r0", admin.Options{}); !errors.Is(err, context.Canceled) || len(result.Changes) > 0 {
		t.Errorf("an operation with a cancelled context has error %v and changes %q", err, result.Changes)
	}
	ctx, cancel = context.WithTimeout(t.Context(), short.Timeout)
	defer cancel()
	if err := n.Wait(ctx, "r0", "fetch-off", admin.Options{}); admin.CodeOf(err) != admin.CodeTimeout {
		t.Errorf("at the deadline of its context a wait has error %v with code %q", err, admin.CodeOf(err))
	}
}

// sameButIDs reports whether two changes differ only in IDs, which depend on the clock.
func sameButIDs(a, b string) bool {
	id := regexp.MustCompile(`\d{19}`)
	return id.ReplaceAllString(a, "") == id.ReplaceAllString(b, "")
}
