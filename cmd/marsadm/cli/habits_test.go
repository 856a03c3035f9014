package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// cutting is a file layer that calls cut when a command has written a certain number of links.
type cutting struct {
	*lazyFS
	left atomic.Int64
	cut  func()
}

func (c *cutting) Symlink(target, name string, mtime time.Time) error {
	if c.left.Add(-1) == 0 {
		defer c.cut()
	}
	return c.lazyFS.Symlink(target, name, mtime)
}

// broken is an output on which every write fails.
type broken struct{ err error }

func (b broken) Write([]byte) (int, error) { return 0, b.err }

// runCut runs a command that gets a signal when it has written so many links; 0: no signal.
func (c *column) runCut(links int64, out io.Writer, command []string) (code int, errors string) {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	env := c.r.env
	layer := &cutting{lazyFS: c.r.fs, cut: func() { cancel(errSignal) }}
	layer.left.Store(links)
	env.FS = layer
	args := []string{"--root=" + c.r.root, "--node=" + c.r.node, "--secret=" + filepath.Join(c.r.dir, "secret"), "--timeout=20"}
	for _, a := range command {
		args = append(args, c.r.Expand(a))
	}
	var errs bytes.Buffer
	code = Run(ctx, args, out, &errs, env)
	return code, errs.String()
}

var errSignal = errors.New("signal hangup")

var (
	someStamp  = regexp.MustCompile(`\b\d{9,}\.?\d{9}\b`) // without the point it is the ID of a remote attachment
	statusFlag = regexp.MustCompile(`^. resource-r0/actual-(\w+)/(is-|if-on)`)
	deletedLog = regexp.MustCompile(`^x .*/log-\d+-`) // each command deletes logs that no member needs any more
)

// made returns how the tree has changed since the column began, without stamps.
func (c *column) made() string {
	c.r.t.Helper()
	c.r.settle()
	var out []string
	changes := withoutHeartbeats(maps.Clone(c.start), c.r.state())
	for line := range strings.SplitSeq(changes, "\n") {
		// The fake marsd can publish a flag just after its member was deleted. A real one then deletes that link.
		if m := statusFlag.FindStringSubmatch(line); m != nil && strings.Contains(changes, "x resource-r0/data-"+m[1]) {
			continue
		}
		if !strings.HasPrefix(line, "^") && !deletedLog.MatchString(line) {
			out = append(out, strings.TrimSuffix(someStamp.ReplaceAllString(line, "STAMP"), " (weak)"))
		}
	}
	return strings.Join(out, "\n")
}

// TestHabitsOfScripts: a script may repeat a command, run it twice at once, lose its output, or interrupt it with a
// signal after any step and repeat it. The tree is always the same as after one undisturbed run.
func TestHabitsOfScripts(t *testing.T) {
	testutil.Long(t)
	for x, s := range situations {
		if s.daemon == "-" || s.units {
			continue
		}
		t.Run(strings.ReplaceAll(s.name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			c := newColumn(t, s)
			defer c.end()
			cut := 0
			for _, row := range matrixRows(t) {
				// These refuse a repetition: an unknown host can be a typing error, and a snapshot or restore point
				// that exists has an older content.
				once := strings.HasPrefix(row.command, "lowlevel-delete-host") || strings.HasPrefix(row.command, "snapshot r0 s") || row.command == "mark r0 m"
				// The fake marsd does not vote, so new voters never get the quorum that a repetition asks for.
				once = once || strings.HasPrefix(row.command, "set-voters")
				if row.verdicts[x] == 'D' && !once {
					cut += c.habits(t, row.commands()[0])
				}
			}
			if cut < 3 {
				t.Errorf("only %d runs were cut off", cut)
			}
		})
	}
}

// answer replaces the running marsd. A "deaf" one sends heartbeats and executes nothing.
func (c *column) answer(rules string) {
	c.d.stop()
	if rules == "deaf" {
		rules = ""
		if strings.HasPrefix(c.s.daemon, "dead hosta") {
			rules = "dead hosta"
		}
	}
	c.d = c.r.startDaemon(rules)
}

// habits runs a command in all these ways and returns how many runs were interrupted.
func (c *column) habits(t *testing.T, command []string) (cut int) {
	var out bytes.Buffer
	code, errs := c.runCut(0, &out, command)
	want := c.made()
	check := func(habit string, wantCode, code int, errs string) {
		t.Helper()
		if got := c.made(); code != wantCode || got != want {
			t.Errorf("%s, %s: exit %d, want %d: %s\n--- the tree\n%s\n--- after one undisturbed run\n%s", command, habit, code, wantCode, errs, got, want)
		}
	}
	check("first run", ExitDone, code, errs)
	code, errs = c.runCut(0, io.Discard, command)
	check("repeated", ExitDone, code, errs)
	c.undo()

	var wg sync.WaitGroup
	var codes [2]int
	for i := range codes {
		wg.Go(func() { codes[i], _ = c.runCut(0, io.Discard, command) })
	}
	wg.Wait()
	check("twice at once", ExitDone, min(codes[0], codes[1]), "")
	c.undo()

	code, errs = c.runCut(0, broken{syscall.EPIPE}, command)
	check("with a closed pipe", ExitDone, code, errs)
	c.undo()
	code, errs = c.runCut(0, broken{syscall.ENOSPC}, command)
	check("with a full disk behind its output", min(out.Len(), ExitFailed), code, errs)
	c.undo()

	c.answer("deaf")
	code, _ = c.runCut(0, io.Discard, append([]string{"--timeout=0.2"}, command...))
	c.answer(c.s.daemon)
	if code == ExitDone {
		check("that does not need marsd", ExitDone, code, "")
	} else {
		code, errs = c.runCut(0, io.Discard, command)
		check("repeated after a time-out", ExitDone, code, errs)
	}
	c.undo()

	for _, links := range []int64{1, 2, 4, 7, 12, 20} {
		code, _ := c.runCut(links, io.Discard, command)
		if code != ExitDone {
			code, errs = c.runCut(0, io.Discard, command)
			check("repeated after a signal", ExitDone, code, errs)
			cut++
		} else {
			check("with a signal that came too late", ExitDone, code, "")
		}
		c.undo()
	}
	return cut
}

// TestLostOutput: a command that only prints fails when its output cannot be written, and ends like by SIGPIPE when the
// reader has closed the pipe.
func TestLostOutput(t *testing.T) {
	t.Parallel()
	c := newColumn(t, situations[2])
	defer c.end()
	printed := 0
	for _, row := range matrixRows(t) {
		for _, command := range row.commands() {
			v := findVerb(command[0])
			if (v != nil && v.changes()) || strings.HasPrefix(command[0], "wait-") {
				continue
			}
			var out bytes.Buffer
			code, _ := c.runCut(0, &out, command)
			if code != ExitDone || out.Len() == 0 {
				continue
			}
			printed++
			code, errs := c.runCut(0, broken{syscall.ENOSPC}, command)
			if command[0] == "check" { // its exit code for "unknown"
				code, errs = code-2, "no space left"
			}
			if code != ExitFailed || !strings.Contains(errs, "no space left") {
				t.Errorf("%s on a full disk: exit %d, %s", command, code, errs)
			}
			if code, errs := c.runCut(0, broken{syscall.EPIPE}, command); code != ExitPipe || errs != "" {
				t.Errorf("%s with a closed pipe: exit %d, %s", command, code, errs)
			}
		}
	}
	if printed < 30 {
		t.Errorf("only %d commands print something, want at least 30", printed)
	}
}
