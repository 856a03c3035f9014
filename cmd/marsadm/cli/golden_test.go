package cli

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mars/cluster/command/rules"
	"mars/internal/sys/build"
	"mars/internal/testkit/treetext"
	"mars/transport"
)

var update = flag.Bool("update", false, "rewrite the expected parts of testdata/*/*.txt")

// TestGolden runs the commands of testdata/*/*.txt and compares exit codes, output and changes of the tree. A file is a
// list of parts, each begun by a line "== KIND [ARGS]":
//
//	node NAME       where the commands run (hosta)
//	use FILE        the put part of another file of testdata/base
//	put             links and files to make, see rig.put
//	daemon          starts a marsd, see parseRules; without rules it only sends heartbeats
//	stop            stops it
//	secret          gives the node a copy of the cluster secret
//	peers           hosts of other clusters that marsd can ask: "HOST NAME=VALUE...",
//	                see rig.probed
//	text FILE       a file with these lines
//	log FILE N      an intact logfile of N records
//	past            the files of a timeline, see rig.makeRecoveryWindow
//	damage FILE AT  changes one byte of a file
//	run ARGS        a command ("" is an empty word), followed by the expected result:
//	                "exit N", the standard output behind "| ", the error output behind
//	                "! ", the changes
//	long ARGS       the same, with the output in a file of its own
func TestGolden(t *testing.T) {
	files, err := filepath.Glob("testdata/*/*.txt")
	if err != nil || len(files) < 20 {
		t.Fatalf("%d files (%v), want at least 20", len(files), err)
	}
	for _, file := range files {
		if filepath.Base(filepath.Dir(file)) == "base" {
			continue
		}
		t.Run(strings.TrimSuffix(strings.TrimPrefix(file, "testdata/"), ".txt"), func(t *testing.T) {
			t.Parallel()
			golden(t, file, nil)
		})
	}
}

// golden plays a file. If instead is not nil, it runs and checks each command.
func golden(t *testing.T, file string, instead func(r *rig, words []string, want string)) {
	comment, parts := treetext.ReadParts(t, file)
	node := "hosta"
	if len(parts) > 0 && strings.HasPrefix(parts[0].Head, "node ") {
		node = strings.TrimPrefix(parts[0].Head, "node ")
	}
	r := newRig(t, node)
	var d *daemon
	for i, p := range parts {
		word, args, _ := strings.Cut(p.Head, " ")
		switch word {
		case "node":
		case "use":
			_, more := treetext.ReadParts(t, "testdata/base/"+args+".txt")
			r.put(more[0].Body)
		case "put":
			r.put(p.Body)
		case "daemon":
			if d != nil {
				d.stop()
			}
			d = r.startDaemon(p.Body)
			r.settle() // otherwise the first round of the daemon can count as a change of the next command
		case "stop":
			d.stop()
		case "secret":
			must(t, transport.WriteSecret(filepath.Join(r.dir, "secret"), transport.NewSecret()))
		case "peers":
			know := map[string]map[string]string{}
			for line := range strings.SplitSeq(p.Body, "\n") {
				words := strings.Fields(line)
				know[words[0]] = map[string]string{}
				for _, w := range words[1:] {
					name, value, _ := strings.Cut(w, "=")
					know[words[0]][name] = value
				}
			}
			r.probed(know)
		case "text":
			must(t, os.WriteFile(r.Expand(args), []byte(p.Body), 0o600))
		case "log":
			path, n, _ := strings.Cut(r.Expand(args), " ")
			records, err := strconv.Atoi(n)
			must(t, err)
			writeLog(t, path, records)
		case "past":
			r.makeRecoveryWindow()
		case "damage":
			path, at, _ := strings.Cut(r.Expand(args), " ")
			off, err := strconv.Atoi(at)
			must(t, err)
			data, err := os.ReadFile(path)
			must(t, err)
			data[off] ^= 1
			must(t, os.WriteFile(path, data, 0o600))
		case "run", "long":
			words := strings.Fields(args)
			for k, w := range words {
				if w == `""` {
					words[k] = ""
				}
			}
			if instead != nil {
				instead(r, words, p.Body)
				continue
			}
			out := ""
			if word == "long" {
				out = strings.TrimSuffix(file, ".txt") + fmt.Sprintf(".%d.out", i)
			}
			got := r.step(words, out)
			if *update {
				parts[i].Body = got
			} else if got != p.Body {
				t.Errorf("marsadm %s\n--- got\n%s\n--- want\n%s", args, got, p.Body)
			}
		default:
			t.Fatalf("unknown part %q", p.Head)
		}
	}
	if *update && !t.Failed() && instead == nil {
		var b strings.Builder
		if comment != "" {
			b.WriteString(comment + "\n")
		}
		for _, p := range parts {
			fmt.Fprintf(&b, "== %s\n", p.Head)
			if p.Body != "" {
				b.WriteString(p.Body + "\n")
			}
		}
		must(t, os.WriteFile(file, []byte(b.String()), 0o644))
	}
}

// runsOf returns the command lines of the golden files that are expected to exit with one of these codes, as words.
func runsOf(t testing.TB, codes ...int) (runs [][]string) {
	files, err := filepath.Glob("testdata/*/*.txt")
	must(t, err)
	for _, file := range files {
		_, parts := treetext.ReadParts(t, file)
		for _, p := range parts {
			word, args, _ := strings.Cut(p.Head, " ")
			exit, _, _ := strings.Cut(strings.TrimPrefix(p.Body, "exit "), "\n")
			if code, err := strconv.Atoi(exit); (word == "run" || word == "long") && err == nil && slices.Contains(codes, code) {
				runs = append(runs, strings.Fields(args))
			}
		}
	}
	return runs
}

// ranIn reports whether one of the command lines runs v.
func ranIn(runs [][]string, v verb) bool {
	return slices.ContainsFunc(runs, func(words []string) bool {
		i := slices.IndexFunc(words, func(w string) bool { return !strings.HasPrefix(w, "-") })
		prefix, macros := strings.CutSuffix(v.name, "NAME")
		return i >= 0 && (words[i] == v.name || (macros && strings.HasPrefix(words[i], prefix)))
	})
}

// TestEveryVerbIsGolden: each command has a successful golden run, unless it never succeeds.
func TestEveryVerbIsGolden(t *testing.T) {
	good, bad := runsOf(t, ExitDone), runsOf(t, ExitFailed)
	if len(good) < 200 || ranIn(good, verb{name: "no-such-command"}) || !ranIn(good, verb{name: "up"}) {
		t.Fatalf("%d successful runs, want at least 200, up among them", len(good))
	}
	for _, g := range groups() {
		for _, v := range g.verbs {
			runs := good
			if v.name == "top" || v.name == "setup" || v.name == "notify-test" { // they need a terminal, systemd or a real marsd
				runs = bad
			}
			for _, r := range retired {
				if r.name == v.name && !r.done {
					runs = bad
				}
			}
			if !ranIn(runs, v) {
				t.Errorf("no golden file runs %s", v.name)
			}
		}
	}
}

// longText returns a reference instead of a long output: to an equal file of the packages, or to the golden file.
func longText(t testing.TB, text, golden string) string {
	t.Helper()
	for _, f := range []string{"marsadm.bash", "_marsadm", "marsadm.fish"} {
		if data, err := os.ReadFile(filepath.Join("../../../packaging/completion", f)); err == nil && string(data) == text {
			return "(packaging/completion/" + f + ")\n"
		}
	}
	if *update {
		must(t, os.WriteFile(golden, []byte(text), 0o644))
	}
	want, err := os.ReadFile(golden)
	must(t, err)
	if string(want) != text {
		t.Errorf("the output differs from %s:\n%s", golden, text)
	}
	return "(" + filepath.Base(golden) + ")\n"
}

// step runs one command and describes the result, without links that only marsd writes by itself. The standard output
// is compared with the file long if that is set.
func (r *rig) step(args []string, long string) string {
	before := r.state()
	res := r.run(args...)
	r.settle()
	after := r.state()
	for _, state := range []map[string]entry{before, after} {
		for p := range state {
			host, rest, _ := strings.Cut(strings.TrimPrefix(p, "actual-"), "/")
			heartbeat := rest == "time" || rest == "answered" || (rest == "" && host != r.node)
			if strings.HasPrefix(p, "probe-") || (strings.HasPrefix(p, "actual-") && heartbeat) {
				delete(before, p)
				delete(after, p)
			}
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "exit %d\n", res.code)
	for _, o := range []struct{ mark, text string }{{"| ", res.out}, {"! ", res.err}} {
		if long != "" && o.mark == "| " {
			o.text = longText(r.t, o.text, long)
		}
		if o.text != "" {
			b.WriteString(o.mark + strings.ReplaceAll(strings.TrimSuffix(o.text, "\n"), "\n", "\n"+o.mark) + "\n")
		}
	}
	b.WriteString(verifyToken.ReplaceAllString(r.shrink(changes(before, after)), "${1}TOKEN"))
	return strings.ReplaceAll(strings.Trim(b.String(), "\n"), "Version: "+rules.TreeVersion+" "+build.Version(), "Version: "+rules.TreeVersion+" $BUILD")
}

// verifyToken matches the token of an order, which depends on how often the Lamport clock was read.
var verifyToken = regexp.MustCompile(`(/verify -> )\d+`)
