package cli

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"mars/internal/testkit/testutil"
	"mars/internal/testkit/treetext"
)

// printMatrix prints the results of all commands without checking them.
var printMatrix = flag.Bool("print-matrix", false, "print the refusal matrix as it is")

// matrixRow is a row of the matrix: commands that have the same result in every situation, as names with commas between
// them, and their words.
type matrixRow struct{ command, verdicts string }

// commands returns the command lines of a row.
func (r matrixRow) commands() (out [][]string) {
	words := strings.Fields(r.command)
	for i, w := range words {
		if w == `""` {
			words[i] = ""
		}
	}
	for name := range strings.SplitSeq(words[0], ",") {
		out = append(out, append([]string{name}, words[1:]...))
	}
	return out
}

func matrixRows(t testing.TB) []matrixRow {
	var out []matrixRow
	for line := range strings.SplitSeq(strings.TrimSpace(matrix), "\n") {
		command, verdicts, ok := strings.Cut(line, "|")
		verdicts = strings.ReplaceAll(verdicts, " ", "")
		if !*printMatrix && (!ok || len(verdicts) != len(situations)) {
			t.Fatalf("bad row %q", line)
		}
		out = append(out, matrixRow{strings.TrimSpace(command), verdicts})
	}
	return out
}

// TestMatrixIsComplete: the matrix has a row for every command.
func TestMatrixIsComplete(t *testing.T) {
	var runs [][]string
	for _, row := range matrixRows(t) {
		runs = append(runs, row.commands()...)
	}
	for _, g := range groups() {
		for _, v := range g.verbs {
			if !ranIn(runs, v) {
				t.Errorf("no row for %s", v.name)
			}
		}
	}
	if len(runs)*len(situations) < 1500 {
		t.Errorf("only %d cells, want at least 1500", len(runs)*len(situations))
	}
}

// matrixDiffs has the changes of the D cells: for each row "== COMMAND", then "SITUATION, SITUATION:" and the changes
// there.
const matrixDiffs = "testdata/matrix.txt"

// readDiffs reads that file: command and situation to changes.
func readDiffs(t testing.TB) map[[2]string]string {
	_, parts := treetext.ReadParts(t, matrixDiffs)
	out := map[[2]string]string{}
	for _, p := range parts {
		for block := range strings.SplitSeq(p.Body, "\n\n") {
			names, diff, _ := strings.Cut(block, ":\n")
			for name := range strings.SplitSeq(names, ", ") {
				out[[2]string{p.Head, name}] = diff
			}
		}
	}
	return out
}

func writeDiffs(t testing.TB, rows []matrixRow, diffs map[[2]string]string) {
	b := "What changes in the D cells of the refusal matrix (matrix_test.go); go test -run RefusalMatrix -update writes it.\n"
	for _, row := range rows {
		var order []string
		where := map[string][]string{}
		for _, s := range situations {
			if d := diffs[[2]string{row.command, s.name}]; d != "" {
				if where[d] == nil {
					order = append(order, d)
				}
				where[d] = append(where[d], s.name)
			}
		}
		for i, d := range order {
			if i == 0 {
				b += "== " + row.command + "\n"
			} else {
				b += "\n"
			}
			b += strings.Join(where[d], ", ") + ":\n" + d + "\n"
		}
	}
	must(t, os.WriteFile(matrixDiffs, []byte(b), 0o644))
}

// shortSituations are the columns of the matrix that the short tier runs.
var shortSituations = []string{"secondary", "primary open", "split brain"}

// TestRefusalMatrix runs every command in every situation, and compares its result and its changes.
func TestRefusalMatrix(t *testing.T) {
	rows, changes := matrixRows(t), readDiffs(t)
	got := make([][]byte, len(rows))
	for y := range rows {
		got[y] = []byte(strings.Repeat("?", len(situations)))
	}
	var mu sync.Mutex
	diffs := map[[2]string]string{}
	t.Run("cells", func(t *testing.T) {
		for x, s := range situations {
			t.Run(strings.ReplaceAll(s.name, " ", "-"), func(t *testing.T) {
				if !slices.Contains(shortSituations, s.name) && !*update && !*printMatrix {
					testutil.Long(t)
				}
				t.Parallel()
				c := newColumn(t, s)
				defer c.end()
				for y, row := range rows {
					for i, command := range row.commands() {
						want := byte('?')
						if !*printMatrix {
							want = row.verdicts[x]
						}
						verdict, diff, why := c.cell(t, command, want)
						if *printMatrix {
							if i > 0 && got[y][x] != verdict {
								t.Errorf("synonyms differ: %s: %c, %s: %c", row.command, got[y][x], command, verdict)
							}
							got[y][x] = verdict
							continue
						}
						if verdict != want {
							t.Errorf("%s: %c, want %c\n%s\n%s", command, verdict, want, why, diff)
						}
						at := [2]string{row.command, s.name}
						if *update && i == 0 && verdict == 'D' {
							mu.Lock()
							diffs[at] = diff
							mu.Unlock()
						} else if !*update && verdict == 'D' && diff != changes[at] {
							t.Errorf("%s changes\n%s\nwant\n%s", command, diff, changes[at])
						}
					}
				}
			})
		}
	})
	for y, row := range rows {
		if *printMatrix {
			fmt.Fprintf(os.Stderr, "%-40s | %s\n", row.command, strings.Join(strings.Split(string(got[y]), ""), " "))
		}
		for x, s := range situations {
			if *printMatrix {
				break
			}
			if _, listed := changes[[2]string{row.command, s.name}]; listed && row.verdicts[x] != 'D' && !*update {
				t.Errorf("%s has changes for %s in %q, which changes nothing", matrixDiffs, row.command, s.name)
			}
		}
	}
	if *update && !t.Failed() {
		writeDiffs(t, rows, diffs)
	}
}

// column is a node in one situation. The changes of each command are undone.
type column struct {
	s     situation
	r     *rig
	d     *daemon
	start map[string]entry
}

func newColumn(t *testing.T, s situation) *column {
	c := &column{s: s, r: newRig(t, s.node)}
	if s.use != "" {
		c.r.use(s.use)
	}
	c.r.put("$DIR/new = 67108864\n$DIR/log-000000001-hosta = 0\n" + s.put)
	if s.units {
		must(t, os.Mkdir(filepath.Join(c.r.dir, "units"), 0o755))
		c.r.script("systemctl", "exit 0")
		c.r.vars["SYSTEMD_TARGET_DIR"] = filepath.Join(c.r.dir, "units")
		c.r.vars["SYSTEMCTL"] = filepath.Join(c.r.dir, "systemctl")
		c.r.vars["MARS_PATH"] = filepath.Join(c.r.dir, "etc")
		c.r.vars["ETC_MARSADM"] = filepath.Join(c.r.dir, "etc")
	}
	c.begin()
	return c
}

func (c *column) begin() {
	if c.s.daemon != "-" {
		c.d = c.r.startDaemon(c.s.daemon)
	}
	c.r.settle()
	c.start = c.r.state()
}

// undo restores everything that a command has changed, with the old stamps.
func (c *column) undo() {
	c.end()
	t := c.r.t
	must(t, os.RemoveAll(c.r.Abs("local-"+c.r.node)))
	now := c.r.state()
	for p := range now {
		if _, was := c.start[p]; !was {
			must(t, os.RemoveAll(c.r.Abs(p)))
		}
	}
	for p, e := range c.start {
		if now[p] == e {
			continue
		}
		abs := strings.TrimSuffix(c.r.Abs(p), "/")
		value, link := strings.CutPrefix(e.value, " -> ")
		must(t, os.RemoveAll(abs))
		must(t, os.MkdirAll(filepath.Dir(abs), 0o700))
		switch {
		case link:
			must(t, os.Symlink(value, abs))
			ts := unix.NsecToTimespec(int64(e.stamp))
			must(t, unix.UtimesNanoAt(unix.AT_FDCWD, abs, []unix.Timespec{ts, ts}, unix.AT_SYMLINK_NOFOLLOW))
		case strings.HasSuffix(p, "/"):
			must(t, os.MkdirAll(abs, 0o700))
		default:
			size, err := strconv.ParseInt(strings.TrimPrefix(e.value, " = "), 10, 64)
			must(t, err)
			must(t, os.WriteFile(abs, nil, 0o600))
			must(t, os.Truncate(abs, size))
			must(t, os.Chtimes(abs, at("-1800").Time(), at("-1800").Time()))
		}
	}
	c.begin()
}

func (c *column) end() {
	if c.d != nil {
		c.d.stop()
		c.d = nil
	}
}

// cell runs one command and classifies its result. A command that has to succeed or to be refused gets enough time for
// a busy machine.
func (c *column) cell(t *testing.T, command []string, want byte) (verdict byte, diff, why string) {
	t.Helper()
	timeout := "--timeout=30"
	switch {
	case c.s.daemon == "-" || command[0] == "wait-resource" || command[0] == "wait-umount":
		timeout = "--timeout=0.2" // there is no marsd, or the condition does not change
	case want == 'T' || want == 'X' || want == '?':
		timeout = "--timeout=2"
	}
	res := c.r.run(append([]string{timeout}, command...)...)
	if diff = withoutHeartbeats(maps.Clone(c.start), c.r.state()); diff != "" {
		c.r.settle()
		diff = withoutHeartbeats(maps.Clone(c.start), c.r.state())
		c.undo()
	}
	changed := diff
	diff = ofNow.ReplaceAllString(c.r.shrink(c.ofCommand(diff)), "$$NOW")
	why = fmt.Sprintf("exit %d\n%s%s", res.code, res.out, res.err)
	switch {
	case command[0] == "check" && changed == "":
		return '0' + byte(res.code), diff, why
	case res.code == ExitDone && changed == "":
		return 'n', diff, why
	case res.code == ExitDone:
		return 'D', diff, why
	case res.code == ExitFailed && changed == "" && strings.Contains(res.err, "ERROR: "):
		return 'R', diff, why
	case res.code == ExitTimeout && changed == "":
		return 'T', diff, why
	}
	return 'X', diff, why // failed after a part of its changes, or without a message
}

// ofCommand removes the changes that the simulated marsd makes by its rules. They depend on when it reads the tree.
func (c *column) ofCommand(diff string) string {
	if c.s.daemon == "-" || diff == "" {
		return diff
	}
	answers := map[string]bool{}
	rules, _ := parseRules(c.r.t, c.s.daemon)
	for _, u := range rules {
		answers[u.thenPath] = true
	}
	var out []string
	for line := range strings.SplitSeq(diff, "\n") {
		path, _, _ := strings.Cut(line[2:], " ")
		if line[0] == 'x' || !answers[path] {
			out = append(out, line)
		}
	}
	return strings.Join(out, "\n")
}

// ofNow matches stamps of the present, also as the ID of a remote attachment. They differ in the number of earlier
// ones.
var ofNow = regexp.MustCompile(fmt.Sprintf(`\b%d\.?\d{9}\b`, base.Unix()))

// withoutHeartbeats returns the changes of a tree without heartbeats.
func withoutHeartbeats(before, after map[string]entry) string {
	for _, state := range []map[string]entry{before, after} {
		for p := range state {
			if dir, name, ok := strings.Cut(p, "/"); ok && strings.HasPrefix(dir, "actual-") && name == "time" {
				delete(state, p)
			}
		}
	}
	return changes(before, after)
}
