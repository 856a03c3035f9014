package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/logfile"
)

// writeLog creates a logfile with some records.
func writeLog(t testing.TB, path string, records int) {
	t.Helper()
	name, err := logfile.ParseName(filepath.Base(path))
	must(t, err)
	w, err := logfile.Create(filepath.Dir(path), name, logfile.WriterOptions{Now: func() time.Time { return base }})
	must(t, err)
	for i := range int64(records) {
		_, err = w.Append([]logfile.Entry{{Pos: i * 4096, Code: logfile.CodeWrite, Data: []byte(strings.Repeat("x", 4096))}})
		must(t, err)
	}
	must(t, w.Close())
}

func TestLogTools(t *testing.T) {
	r := newRig(t, "hosta")
	path := filepath.Join(r.dir, "log-000000001-hosta")
	writeLog(t, path, 3)

	if res := r.run("log-verify", path); res.code != ExitDone || !strings.Contains(res.out, "sound: 3 records") {
		t.Errorf("log-verify of an intact log: %+v", res)
	}
	res := r.run("log-dump", path)
	if res.code != ExitDone || strings.Count(res.out, " write ") != 3 {
		t.Errorf("log-dump must print 3 writes: %+v", res)
	}
	for _, args := range [][]string{{"log-dump", path, "--json"}, {"--json", "log-dump", path}} {
		res = r.run(args...)
		lines := strings.Split(strings.TrimSpace(res.out), "\n")
		for _, l := range lines {
			if !json.Valid([]byte(l)) {
				t.Errorf("not JSON: %s", l)
			}
		}
		if res.code != ExitDone || len(lines) < 3 {
			t.Errorf("log-dump --json must print at least 3 lines: %+v", res)
		}
	}

	data, err := os.ReadFile(path)
	must(t, err)
	data[6000] ^= 1
	copied := filepath.Join(r.dir, "copy")
	must(t, os.WriteFile(copied, data, 0o600))
	if res = r.run("log-verify", copied); res.code != ExitFailed || !strings.Contains(res.out, "1 good records up to offset 4180") {
		t.Errorf("log-verify of a damaged log: %+v", res)
	}
	for _, args := range [][]string{{"log-verify"}, {"log-verify", path, path}, {"log-verify", r.dir}, {"log-verify", path + "x"}, {"log-dump"}, {"log-dump", path + "x"}} {
		if res = r.run(args...); res.code != ExitUsage || res.err == "" {
			t.Errorf("%v: want a usage error: %+v", args, res)
		}
	}
}

// TestOverview: the help fits a screen, and names the main commands.
func TestOverview(t *testing.T) {
	lines := strings.Split(newRig(t, "hosta").ok("help").out, "\n")
	if len(lines) > 24 {
		t.Errorf("%d lines, want at most 24", len(lines))
	}
	var named []string
	for _, line := range lines {
		if len(line) > helpWidth {
			t.Errorf("wider than %d columns: %s", helpWidth, line)
		}
		if usages, ok := strings.CutPrefix(line, "  "); ok {
			usages, _, _ = strings.Cut(usages, "  ")
			for usage := range strings.SplitSeq(usages, ", ") {
				named = append(named, strings.Fields(usage)[0])
				if findVerb(strings.Fields(usage)[0]) == nil {
					t.Errorf("no such command: %s", usage)
				}
			}
		}
	}
	want := strings.Fields("setup apply export status why events report primary delete-resource drain failover failback " +
		"evacuate leave-cluster timeline snapshot rewind verify archive restore")
	if !slices.Equal(named, want) {
		t.Errorf("the help names %q, want %q", named, want)
	}
}

// TestHelp: every command is in the verbose help, and has a help text.
func TestHelp(t *testing.T) {
	r := newRig(t, "hosta")
	all := r.run("help", "--verbose").out
	for _, g := range groups() {
		for _, v := range g.verbs {
			if !strings.Contains(strings.ReplaceAll(all, "\n", " \n"), "\n  "+v.name+" ") {
				t.Errorf("help --verbose lacks %s", v.name)
			}
			if v.help == "" && !v.hidden {
				t.Errorf("%s has no help", v.name)
			}
			if res := r.run("help", v.name); res.code != ExitDone {
				t.Errorf("help %s: %+v", v.name, res)
			}
			if (v.run == nil) == (v.each == nil) {
				t.Errorf("%s has no function, or two", v.name)
			}
		}
	}
	for _, o := range allOptions() {
		if o.help == "" {
			t.Errorf("--%s has no help", o.name)
		}
	}
	if res := r.run("help", "view"); !strings.Contains(res.out, "view-is-split-brain") {
		t.Errorf("help view lists no views: %s", res.out)
	}
	if res := r.run("--version"); res.code != ExitDone || !strings.Contains(res.out, "Version: 2.9 ") {
		t.Errorf("--version must print the version of the original: %+v", res)
	}
}
