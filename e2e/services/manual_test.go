//go:build e2e

package services

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/container"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// These tests run the commands of the manual and compare their output with the pages. HTML comments in a page control that:
//
//	<!-- run -->                 before a block: runs its commands. The lines after a command are its expected output; ... matches any text.
//	<!-- prepare COMMANDS -->    runs commands that the page needs and does not show. Their output is ignored.
//	<!-- output TEXT -->         after a block without prompts: the expected output of all its commands.
//	<!-- not run: REASON -->     before a block that cannot be tested here.
//
// A block without prompts is typed on hosta.

// step is a command of the manual.
type step struct {
	place    string // file:line
	host     string // before the prompt; "" without a prompt
	command  string
	want     []string // the output as the page shows it
	any      bool     // the output does not matter
	tutorial bool     // from a block without prompts; only the output of the whole block is compared
}

var prompt = regexp.MustCompile(`^(\w+)# (.*)$`)

// blockSteps returns the commands of a block that begins at the given line.
func blockSteps(file string, line int, block []string) []step {
	var list []step
	prompts := slices.ContainsFunc(block, prompt.MatchString)
	for i, l := range block {
		m := prompt.FindStringSubmatch(l)
		place := fmt.Sprintf("%s:%d", file, line+i)
		switch last := len(list) - 1; {
		case last >= 0 && strings.HasSuffix(list[last].command, "\\"):
			list[last].command += "\n" + l
		case m != nil:
			list = append(list, step{place: place, host: m[1], command: m[2]})
		case !prompts && l != "" && l[0] != '#':
			list = append(list, step{place: place, command: l, tutorial: true})
		case prompts && last >= 0 && l != "":
			list[last].want = append(list[last].want, l)
		}
	}
	return list
}

// commands matches blocks that contain a command.
var commands = regexp.MustCompile(`(?m)^(\$|\w+#|marsadm|marsd) `)

// manualPage returns the steps of a page, or of one of its sections, and the positions of blocks without a mark.
func manualPage(t testing.TB, file, section string) (list []step, unmarked []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", file))
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	heading, mark := "", ""
	for i := 0; i < len(lines); i++ {
		from, end := i+1, ""
		switch l := lines[i]; {
		case strings.HasPrefix(l, "#"):
			heading = strings.TrimLeft(l, "# ")
		case strings.HasPrefix(l, "<!--") && strings.HasSuffix(l, "-->"):
			mark = strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(l, "<!--"), "-->"))
		case strings.HasPrefix(l, "<!--"):
			end = "-->"
		case strings.HasPrefix(l, "```"):
			end = "```"
		}
		if end == "" {
			continue
		}
		for i++; i < len(lines) && lines[i] != end; i++ {
		}
		block, here := lines[from:min(i, len(lines))], section == "" || section == heading
		switch kind := lines[from-1]; {
		case !here:
		case kind == "<!-- prepare":
			for _, s := range blockSteps(file, from+1, block) {
				s.any = true
				list = append(list, s)
			}
		case kind == "<!-- output":
			list[len(list)-1].want = block
		case end == "```" && mark == "run":
			list = append(list, blockSteps(file, from+1, block)...)
		case end == "```" && (kind == "```sh" || commands.MatchString(strings.Join(block, "\n"))) && !strings.HasPrefix(mark, "not run: "):
			unmarked = append(unmarked, fmt.Sprintf("%s:%d", file, from))
		}
		mark = ""
	}
	return list, unmarked
}

// pattern returns a regular expression for an output in a page: ... matches any text, also several lines. It matches
// the result of trimOutput.
func pattern(want []string) *regexp.Regexp {
	text := regexp.QuoteMeta(strings.Join(want, "\n"))
	return regexp.MustCompile(`^(?s:` + strings.ReplaceAll(text, `\.\.\.`, `.*`) + `)$`)
}

var blanks = regexp.MustCompile(`(?m)[ \t\r]+$`)

func trimOutput(s string) string { return strings.Trim(blanks.ReplaceAllString(s, ""), "\n") }

// TestManualIsMarked: each block of commands in the manual is marked as run or not run, and the tests that the marks
// name exist.
func TestManualIsMarked(t *testing.T) {
	tests := testNames(t)
	for _, file := range manualFiles(t) {
		for _, name := range regexp.MustCompile(`<!-- not run: .*(Test\w+)`).FindAllStringSubmatch(string(rig.ReadFile(t, filepath.Join("../..", file))), -1) {
			if !strings.Contains(tests, "func "+name[1]+"(") {
				t.Errorf("%s names the test %s, which does not exist", file, name[1])
			}
		}
		if _, unmarked := manualPage(t, file, ""); len(unmarked) > 0 {
			t.Errorf("no comment <!-- run --> or <!-- not run: REASON --> before %s", strings.Join(unmarked, ", "))
		}
	}
}

// testNames returns the source of all tests of e2e.
func testNames(t testing.TB) string {
	t.Helper()
	files, err := filepath.Glob("../*/*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, f := range files {
		b.Write(rig.ReadFile(t, f))
	}
	return b.String()
}

// manualFiles returns the pages of the manual, relative to the repository.
func manualFiles(t testing.TB) []string {
	t.Helper()
	list := []string{"README.md"}
	err := fs.WalkDir(os.DirFS("../.."), "docs", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			list = append(list, path)
		}
		return err
	})
	if err != nil {
		t.Fatal("no manual: ", err)
	}
	return list
}

// TestManualQuickStart runs the demo in a network namespace, and types the commands of the trial into its cluster.
func TestManualQuickStart(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	w := rig.NewNetwork(t, 1)
	env := append(os.Environ(), "HOME="+rig.WorkDir(t), "PATH="+rig.Bin+":"+os.Getenv("PATH"))
	m := container.NewTerminal(t, env, w.Enter(0, nil)...)
	list, _ := manualPage(t, trialPage, "")
	typeSteps(t, list, func(_, command string) (string, int) {
		out, status := m.Run(command)
		if stop := stopsDemo.FindStringSubmatch(out); stop != nil {
			t.Cleanup(func() { m.Run("kill -9 " + stop[1]) })
		}
		return out, status
	})
}

// stopsDemo matches the command that marsd demo --keep prints last.
var stopsDemo = regexp.MustCompile(`(?m)^ +kill ([0-9 ]+); rm -r `)

// typeSteps runs the commands in order and compares their output with the page.
func typeSteps(t testing.TB, list []step, run func(host, command string) (output string, status int)) {
	t.Helper()
	var said strings.Builder // output of the present block without prompts
	for _, s := range list {
		began := time.Now()
		out, status := run(s.host, s.command)
		t.Logf("%s: %s# %s (%.1f s)", s.place, s.host, s.command, time.Since(began).Seconds())
		said.WriteString(out)
		if s.want != nil && s.tutorial {
			out = said.String()
		}
		match := func() bool {
			return s.any || (s.tutorial && s.want == nil) || pattern(s.want).MatchString(trimOutput(out))
		}
		// A command that shows a state is repeated for up to a minute, until its output matches.
		for end := time.Now().Add(time.Minute); !match() && status == 0 && reads.MatchString(s.command) && time.Now().Before(end); {
			time.Sleep(100 * time.Millisecond)
			out, status = run(s.host, s.command)
		}
		if status != 0 {
			t.Errorf("%s: %s: exit status %d\n%s", s.place, s.command, status, out)
		}
		if !match() {
			t.Errorf("%s: %s prints\n%s\nbut the page shows\n%s", s.place, s.command, trimOutput(out), strings.Join(s.want, "\n"))
		}
		if s.want != nil {
			said.Reset()
		}
	}
}

// TestManual runs the commands of each page of the manual in containers with systemd, in which the product is
// installed.
func TestManual(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, file := range manualFiles(t) {
		if list, _ := manualPage(t, file, ""); len(list) == 0 || file == trialPage {
			continue
		}
		t.Run(strings.TrimSuffix(filepath.Base(file), ".md"), func(t *testing.T) { typePage(t, file) })
	}
}

// manualHosts lists the machines of the manual. Their addresses are 10.0.0.1, 10.0.0.2 and so on.
var manualHosts = []string{"hosta", "hostb", "hostc", "hostx", "vmhost7"}

var manualEnv = []string{"HOME=/root", "GORACE=atexit_sleep_ms=0", "PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"}

// typePage runs the commands of a page. Each page starts with the cluster that BY-HAND.md creates.
func typePage(t *testing.T, file string) {
	list, _ := manualPage(t, file, "")
	if file == installPage {
		list = list[len(setupSteps(t)):] // TestManualInstall types those
	}
	if file != byHandPage {
		first, _ := manualPage(t, byHandPage, "A cluster by hand")
		list = append(first, list...)
	}
	w := rig.NewNetwork(t, len(manualHosts))
	machines, terminals := map[string]*container.Machine{}, map[string]*container.Terminal{}
	machine := func(host string) *container.Machine {
		i := slices.Index(manualHosts, host)
		if i < 0 {
			t.Fatalf("the manual has no machine %q", host)
		}
		if machines[host] == nil {
			c := container.Boot(t, host, w.Nodes[i], container.InstallBuilt+standIns)
			machines[host] = c
			terminals[host] = container.NewTerminal(t, manualEnv, c.Enter()...)
		}
		return machines[host]
	}
	typeSteps(t, list, func(host, command string) (string, int) {
		if host == "" {
			host = manualHosts[0]
		}
		m := machine(host)
		if f := scp.FindStringSubmatch(command); f != nil { // the machines have no ssh
			return rig.CopyFile(m.Path(f[1]), machine(f[2]).Path(f[3]))
		}
		return terminals[host].Run(command)
	})
}

var scp = regexp.MustCompile(`^scp -r?p (\S+) (\w+):(\S+)`)

// reads matches commands that show a state, which may take a moment to change.
var reads = regexp.MustCompile(`^marsadm (status|events|view|why|check|tree|rotate-secret status)`)

// standIns replaces programs that need a kernel of their own. Volumes are files in /dev/vg, and marsd replaces the
// kernel module of the original; TestFailoverPair covers the original's trees.
const standIns = `
mkdir -p /usr/local/sbin /dev/vg
cat >/usr/local/sbin/lvcreate <<"END"
#!/bin/sh -e
# lvcreate -L SIZE -n NAME vg, lvcreate -s -n NAME -L SIZE vg/VOLUME
[ $1 = -s ] || exec truncate -s $2 /dev/$5/$4
cp --sparse=always /dev/$6 /dev/vg/$3
END
cat >/usr/local/sbin/lvextend <<"END"
#!/bin/sh -e
exec truncate -s $2 $3
END
cat >/usr/local/sbin/modprobe <<"END"
#!/bin/sh -e
[ $1 = mars ]; exec systemctl start marsd
END
cat >/usr/local/sbin/rmmod <<"END"
#!/bin/sh -e
[ $1 = mars ]; exec systemctl stop marsd
END
chmod +x /usr/local/sbin/*
`
