package demo

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// These tests show that each check of the demo can fail.

// idleScenario returns a scenario whose nodes have directories, but no daemons.
func idleScenario(t *testing.T) *scenario {
	t.Helper()
	s := &scenario{
		opt: options{Dir: filepath.Join(t.TempDir(), "d"), Size: 2 * imageSize, Exe: "/bin/false"},
		ui:  newUI(io.Discard, false, false),
		app: &application{},
	}
	t.Cleanup(func() {
		if err := s.cleanup(); err != nil {
			t.Error(err)
		}
	})
	if err := s.makeNodes(); err != nil {
		t.Fatal(err)
	}
	return s
}

// holds lets a wait look once, and reports whether its condition is satisfied.
func holds(t *testing.T, await func(context.Context) error) bool {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := await(ctx)
	if err != nil && !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	return err == nil
}

func setLink(t *testing.T, n *node, path, value string) {
	t.Helper()
	file := filepath.Join(n.root(), path)
	err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.RemoveAll(file), os.Symlink(value, file))
	if err != nil {
		t.Fatal(err)
	}
}

var errCrash = errors.New("the node has died")

// crashingDevice fails at a given write, and keeps its content at each FLUSH.
type crashingDevice struct {
	writesLeft int
	content    []byte
	flushes    [][]byte
}

func (d *crashingDevice) Write(_ context.Context, p []byte, off int64, _ ...nbdclient.Flag) error {
	if d.writesLeft == 0 {
		return errCrash
	}
	d.writesLeft--
	copy(d.content[off:], p)
	return nil
}

func (d *crashingDevice) Flush(context.Context) error {
	d.flushes = append(d.flushes, bytes.Clone(d.content))
	return nil
}

func TestOnlyUnflushedWritesMayBeLost(t *testing.T) {
	// With so few blocks, the unflushed writes also overwrite flushed ones, and each other.
	const size = imageSize + 8*blockSize
	for name, c := range map[string]struct {
		survivor func(*crashingDevice) []byte
		accepted bool
	}{
		"all writes":           {func(d *crashingDevice) []byte { return d.content }, true},
		"the last flush":       {func(d *crashingDevice) []byte { return d.flushes[1] }, true},
		"a lost flush":         {func(d *crashingDevice) []byte { return d.flushes[0] }, false},
		"a byte never written": {func(d *crashingDevice) []byte { d.content[size-1]++; return d.content }, false},
	} {
		app := newApplication(size)
		d := &crashingDevice{writesLeft: 2*flushEvery + 10, content: make([]byte, size)}
		if err := app.run(t.Context(), d); !errors.Is(err, errCrash) {
			t.Fatal(err)
		}
		if app.flushed != 2*flushEvery {
			t.Errorf("%d writes count as flushed, want %d", app.flushed, 2*flushEvery)
		}
		if err := app.checkAfterCrash(content{"the device", c.survivor(d)}); (err == nil) != c.accepted {
			t.Errorf("%s: the check returns %v", name, err)
		}
	}
}

func TestShortContentDiffers(t *testing.T) {
	if err := (content{"disk", make([]byte, blockSize)}).equals(make([]byte, 2*blockSize)); err == nil {
		t.Error("half of a disk counts as equal")
	}
}

func TestFsckSeesDamage(t *testing.T) {
	testutil.Program(t, "e2fsck")
	s := idleScenario(t)
	img, err := image()
	if err != nil {
		t.Fatal(err)
	}
	if err := s.fsck(t.Context(), img); err != nil {
		t.Errorf("the intact image: %v", err)
	}
	clear(img[blockSize : 64*blockSize])
	if err := s.fsck(t.Context(), img); err == nil {
		t.Error("the damaged image counts as clean")
	}
}

func TestDamageMustReachEachDisk(t *testing.T) {
	s := idleScenario(t)
	img, err := image()
	if err != nil {
		t.Fatal(err)
	}
	fill := func(n *node, block []byte) {
		if err := os.WriteFile(n.disk(), block, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	fill(s.alpha(), make([]byte, blockSize))
	fill(s.beta(), make([]byte, blockSize))
	if holds(t, s.awaitDamage) {
		t.Error("a missing disk counts as damaged")
	}
	fill(s.gamma(), img[:blockSize])
	if holds(t, s.awaitDamage) {
		t.Error("the file system counts as gone although gamma has it")
	}
	fill(s.gamma(), make([]byte, blockSize))
	if !holds(t, s.awaitDamage) {
		t.Error("the damage of all disks is not seen")
	}
}

func TestEachNodeMustHaveTheLinks(t *testing.T) {
	s := idleScenario(t)
	await := func(ctx context.Context) error { return s.awaitLinks(ctx, []string{res("primary")}) }
	if holds(t, await) {
		t.Error("a link that no node has is accepted")
	}
	for _, n := range s.nodes {
		setLink(t, n, res("primary"), "beta")
	}
	if !holds(t, await) {
		t.Error("equal links are not accepted")
	}
	setLink(t, s.alpha(), res("primary"), "alpha")
	if holds(t, await) {
		t.Error("an outdated link is accepted")
	}
}

func TestLinksAloneMakeNoPrimaryAndNoStandby(t *testing.T) {
	s := idleScenario(t)
	setLink(t, s.beta(), res("primary"), "beta")
	if holds(t, func(ctx context.Context) error { return s.awaitDevice(ctx, s.beta()) }) {
		t.Error("beta counts as serving without a device")
	}
	if holds(t, func(ctx context.Context) error { return s.awaitStandby(ctx, s.beta(), s.alpha()) }) {
		t.Error("alpha counts as a standby without a daemon")
	}
}

func TestOnlyTheFailoverCountsAsNotification(t *testing.T) {
	s := idleScenario(t)
	if err := s.startNotifications(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		message  string
		accepted bool
	}{
		{`not JSON`, false},
		{`{"text": "alpha is unreachable"}`, false},
		{`{"failovers": [{"from": "alpha", "to": "gamma", "automatic": true}]}`, false},
		{`{"failovers": [{"from": "alpha", "to": "beta"}]}`, false},
		{`{"failovers": [{"from": "alpha", "to": "beta", "automatic": true}]}`, true},
	} {
		answer, err := http.Post(s.webhook.url, "application/json", strings.NewReader(c.message))
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if got := holds(t, s.showNotification); got != c.accepted {
			t.Errorf("%s: accepted is %v", c.message, got)
		}
	}
}

func TestOutputOfCommandsIsJudged(t *testing.T) {
	for _, c := range []struct {
		accept func([]byte) bool
		output string
		want   bool
	}{
		{isHealthy, "3 nodes, 1 resource: no problems\n", true},
		{isHealthy, "3 nodes, 1 resource: 1 warning\n\nno problems\n", false},
		{isHealthy, "", false},
		{hasFailover, "beta  r0: automatic failover from alpha to beta, because alpha was unreachable\n", true},
		{hasFailover, "beta  r0: handover from alpha to beta\n", false},
	} {
		if got := c.accept([]byte(c.output)); got != c.want {
			t.Errorf("%q: accepted is %v", c.output, got)
		}
	}
}
