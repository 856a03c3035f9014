//go:build e2e

package released

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// TestReleasedManuals types each command line of the last released manual in two clusters: one of that release, and
// one of today. Exit code, printed values, orders in the tree, and data have to be equal.
func TestReleasedManuals(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	version := rig.PreviousRelease
	groups := make([][]string, len(situations))
	for _, line := range manualLines(t, version) {
		if !notRun.MatchString(line) {
			i := slices.IndexFunc(situations, func(s situation) bool { return regexp.MustCompile("^(" + s.lines + ")").MatchString(line) })
			groups[i] = append(groups[i], line)
		}
	}
	for i, s := range situations {
		together := 1
		if s.again != "" {
			together = max(1, len(groups[i]))
		}
		for lines := range slices.Chunk(groups[i], together) {
			t.Run(strings.ReplaceAll(lines[0], "/", "_"), func(t *testing.T) { compareLines(t, version, s, lines) })
		}
	}
}

func compareLines(t *testing.T, version string, s situation, lines []string) {
	t.Parallel()
	old, today := twoStages(t, version, s.steps, lines...)
	for _, line := range lines {
		old.prepare(s.again)
		today.prepare(s.again)
		want, got := old.run(s.node, line), today.run(s.node, line)
		if want.code != 0 && !refused.MatchString(line) {
			t.Errorf("%s: the situation does not fit: %s", line, want.said)
			continue
		}
		if want.code != got.code && !stateless.MatchString(line) {
			t.Fatalf("%s: exit code %d, released %d: %s", line, got.code, want.code, got.said)
		}
		last := ""
		testutil.WaitFor(t, rig.WaitLimit, line+" has the released effect", func() bool {
			d := want.differences(got)
			if d != "" && d != last {
				t.Logf("%s: %s", line, d)
			}
			last = d
			if d != "" && stateless.MatchString(line) {
				want, got = old.run(s.node, line), today.run(s.node, line)
			}
			return d == ""
		})
	}
}

// TestReleasedManualsNotice is the negative control: the comparison notices a command that does something else.
func TestReleasedManualsNotice(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	old, today := twoStages(t, rig.PreviousRelease, single+marked)
	for _, c := range [][3]string{
		{"set-verify-interval r0 90m", "set-verify-interval r0 90d", "verify-interval"},
		{"get-verify-interval r0", "get-verify-interval r0", "output"},
		{"rewind r0 --to before-upgrade", "version", "data of r0"},
		{"mark r0 before-upgrade --delete", "version", "before-upgrade"},
		{"up r0", "up r9", "exit code"},
	} {
		if d := old.run("a", c[0]).differences(today.run("a", c[1])); !strings.Contains(d, c[2]) {
			t.Errorf("%q and %q differ in %s, but the comparison finds: %s", c[0], c[1], c[2], d)
		}
	}
}

// stage has the machines of the manual. Their paths and addresses stand for those of the test.
type stage struct {
	*rig.Cluster
	toTest, toManual *strings.Replacer
	version          string // of the manual
	writes           int
}

// twoStages returns prepared machines with the programs of a version, and with those of today.
func twoStages(t *testing.T, version, steps string, lines ...string) (old, today *stage) {
	text := steps + ";" + strings.Join(lines, ";")
	old = newStage(t, rig.ReleasedBin(t, version), version, text)
	old.prepare(steps)
	today = newStage(t, rig.Bin, version, text)
	today.prepare(steps)
	return old, today
}

// sites has the site of each machine.
var sites = []string{"east", "west", "north", "south"}

// newStage makes the machines whose addresses a text has. Those of hostx and of a moved node stand for the fourth.
func newStage(t *testing.T, programs, version, text string) *stage {
	count := 1
	for _, a := range address.FindAllString(text, -1) {
		count = min(4, max(count, int(a[len(a)-1]-'0')))
	}
	s := &stage{version: version, Cluster: rig.NewCluster(t, count, rig.Apart(), rig.WithArgs("--retry-max=500ms", "--writeback-age=100ms"))}
	var names []string
	if x := s.Nodes[count-1]; count == 4 {
		x.Name, names = "hostx", []string{"10.0.0.7", x.Addr, "10.0.1.1", x.Addr}
	}
	for i, n := range s.Nodes {
		n.Bin, names = programs, append(names, fmt.Sprint("10.0.0.", i+1), n.Addr)
		n.OfferPool("limit=10G site=" + sites[i])
	}
	s.toTest = strings.NewReplacer(names...)
	var back []string
	for pair := range slices.Chunk(names, 2) {
		back = append(back, pair[1]+"\n", pair[0]+"\n")
	}
	s.toManual = strings.NewReplacer(append(back, s.Dir, "")...)
	return s
}

func (s *stage) node(letter string) *rig.Node { return s.Nodes[strings.Index("abcx", letter)] }

// prepare runs steps of the form "NODE ARGUMENTS;". It repeats a marsadm that fails, because its node may not know of
// the step before yet. A word in upper case is a step without marsadm.
func (s *stage) prepare(steps string) {
	for step := range strings.SplitSeq(steps, ";") {
		letter, line, _ := strings.Cut(strings.TrimSpace(step), " ")
		switch n := s.node(letter); line {
		case "":
		case "SECRET":
			n.CopySecret(s.Nodes[0])
		case "START":
			n.CopySecret(s.Nodes[0])
			n.Start()
		case "STOP":
			n.Stop()
		case "ALIAS":
			rig.Tool(s.T, "ln", "-s", "vg", n.Path("dev/vg2"))
		case "EXAMPLE":
			example := rig.Tool(s.T, "git", "-C", rig.Repository, "show", s.version+":packaging/examples/cluster.yaml")
			rig.WriteFile(s.T, n.Path("cluster.yaml"), 0o600, example)
			rig.WriteFile(s.T, n.Path("usr/share/doc/mars/examples/cluster.yaml"), 0o600, example)
		case "PLAIN": // a file without a service, which the nodes of a stage do not allow
			rig.WriteFile(s.T, n.Path("cluster.yaml"), 0o600, "resources: {db: {size: 4M, copies: 2, retention: 1h}}\n")
		case "WRITE":
			s.writes++
			c := n.Client()
			if err := errors.Join(c.Write(s.T.Context(), bytes.Repeat([]byte{byte(s.writes)}, 4096), 0), c.Flush(s.T.Context()), c.Close()); err != nil {
				s.T.Fatal(err)
			}
		case "SYNCED":
			n.WaitView("is-consistent", "1")
			n.WaitView("diskstate", "UpToDate")
		default:
			testutil.WaitFor(s.T, rig.WaitLimit, step, func() bool {
				_, said, code := n.Try(s.arguments(n, line)...)
				if code != 0 {
					s.T.Log(said)
				}
				return code == 0
			})
		}
	}
}

var (
	word    = regexp.MustCompile(`('[^']*'|[^ '])+`)
	path    = regexp.MustCompile(`^(--[\w-]+=)?(/.*|\w+\.img)$`)
	address = regexp.MustCompile(`\b(\d+)(\.\d+){3}\b`)
)

// arguments returns the words of a line for a node, and makes the disks and directories that they name.
func (s *stage) arguments(n *rig.Node, line string) (args []string) {
	if line == "create-cluster" { // it would look up the name of the node
		line += " --ip=10.0.0.1"
	}
	if strings.HasPrefix(line, "check") { // the free space of the machine must not matter
		line += " --check-free=1:0 --check-used=100:100"
	}
	isOnlyStored := strings.HasPrefix(line, "set-address") // the nodes allow no service, so they never use a virtual IP
	for _, w := range word.FindAllString(s.toTest.Replace(line), -1) {
		if m := address.FindStringSubmatch(w); m != nil && m[1] != "127" && !isOnlyStored {
			s.T.Fatalf("%s: no machine has the address %s", line, m[0])
		}
		if m := path.FindStringSubmatch(w); m != nil {
			w = m[1] + n.Path(m[2])
			s.provide(n, m[2], strings.HasPrefix(m[2], "/dev/") || strings.HasPrefix(line, "create-resource"))
		}
		args = append(args, strings.ReplaceAll(w, "'", ""))
	}
	return args
}

func (s *stage) provide(n *rig.Node, name string, disk bool) {
	if _, err := os.Lstat(n.Path(name)); err == nil {
		return
	}
	dir := filepath.Dir(name)
	if dir == "/" {
		dir = name
	}
	if err := os.MkdirAll(n.Path(dir), 0o700); err != nil {
		s.T.Fatal(err)
	}
	if disk {
		n.Disk(name, 64*rig.MiB)
	}
}

// outcome is the result of a line.
type outcome struct {
	code        int
	value, said string
	before      map[string]string
	state       func() map[string]string
}

var (
	// printsValue matches the lines whose output is for scripts. TestReleasedOutput compares JSON.
	printsValue = regexp.MustCompile(`^(export|(get-|view-|role|state)\S*( r0.*)?|view .*--macro.*)$`)
	stateless   = regexp.MustCompile(`^(export|get-|view|role|state|check)`)
	// orderLink matches the links whose values are compared, and objectLink those of which only the existence is.
	orderLink = regexp.MustCompile(`^(ips|userspace)/|defaults|todo-\w+/(attach|connect|sync|allow-replay|replay-delay|emergency-limit)$|` +
		`/(primary|retention|protected|verify-interval|sync-mode|token-required|backup-host.|is-primary|connect-\w+|device-host.)$`)
	objectLink = regexp.MustCompile(`/(size$|deleted$|data-|mark|snapshot-[a-z-]+$|rehearsed|target-|origin$)`)
	// uniqueID matches the identity of a group of voters or of a pool disk, which differs between clusters.
	uniqueID = regexp.MustCompile(`"id":"\d+"|"disk":"\w+"`)
)

func (s *stage) run(letter, line string) outcome {
	n := s.node(letter)
	o := outcome{before: s.links(n)}
	cmd := n.Marsadm(s.T.Context(), s.arguments(n, line)...)
	if needsConsent.MatchString(line) {
		cmd.Env = append(cmd.Env, "MARS_YES=1")
	}
	var said strings.Builder
	cmd.Dir, cmd.Stderr = n.Dir, &said
	out, err := cmd.Output()
	o.code, o.said = cmd.ProcessState.ExitCode(), fmt.Sprintf("%v\n%s%s", err, out, &said)
	if printsValue.MatchString(line) {
		o.value = string(out)
	}
	o.state = func() map[string]string {
		state := s.links(n)
		if excludesNode.MatchString(line) {
			delete(state, "todo-global/token-required")
		}
		for _, device := range []string{"r0", "r0.wal", "r0@rescue", "r1", "db", "db.wal"} {
			state["data of "+device] = deviceStart(n, device)
		}
		return state
	}
	return o
}

func (s *stage) links(n *rig.Node) map[string]string {
	state := map[string]string{}
	_ = fs.WalkDir(os.DirFS(n.Root()), ".", func(name string, _ fs.DirEntry, _ error) error { // links vanish meanwhile
		switch value := n.Link(name); {
		case value == "" || value == ".deleted" || value == "async": // the default needs no link
		case strings.Contains(value, "/dev/vg") && strings.Contains(name, "/data-"):
			state[name] = s.toManual.Replace(value)
		case objectLink.MatchString(name):
			state[name] = "exists"
		case orderLink.MatchString(name):
			state[name] = s.toManual.Replace(uniqueID.ReplaceAllString(value, "ID") + "\n")
		}
		return nil
	})
	return state
}

// deviceStart returns the size of a device and the beginning of the block that WRITE changes; "" if there is no device.
func deviceStart(n *rig.Node, device string) string {
	c, err := nbdclient.Dial(n.T.Context(), nbdclient.Options{Network: "unix", Address: n.Socket(device), Export: device})
	if err != nil {
		return ""
	}
	defer c.Close()
	block := make([]byte, 4096)
	_, err = c.ReadAt(block, 0)
	return fmt.Sprint(c.Size(), block[:4], err)
}

// differences compares the outcome of a released version with today's, whose tree can have further links.
func (want outcome) differences(got outcome) (text string) {
	compare := func(what string, old, today any) {
		if old != today {
			text += fmt.Sprintf("%s is %#v, released %#v; ", what, today, old)
		}
	}
	compare("the exit code", want.code, got.code)
	compare("the output", want.value, got.value)
	old, today, known := want.state(), got.state(), maps.Clone(want.before)
	maps.Copy(known, old)
	for _, name := range slices.Sorted(maps.Keys(known)) {
		compare(name, old[name], today[name])
	}
	return text
}
