package settings

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "marsd.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func values(s *Settings) map[string]string {
	m := make(map[string]string)
	s.flags.VisitAll(func(f *pflag.Flag) { m[f.Name] = f.Value.String() })
	delete(m, fileFlag)
	return m
}

// Variants of the file that people and editors produce have the same settings as the clean one.
func TestFileAsSaved(t *testing.T) {
	const clean = "# settings of this node\nlog-level = info\nlog-rotate-size = 64M\nretry-max = 7s\nnbd-connections = 2\ngossip = false\n"
	want, err := Read([]string{"--config", writeFile(t, clean)})
	if err != nil {
		t.Fatal(err)
	}
	if got := values(want); got["log-rotate-size"] != "64M" || got["retry-max"] != "7s" || got["nbd-connections"] != "2" || got["gossip"] != "false" {
		t.Fatalf("the clean file gives %v", got)
	}
	replace := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(clean) }
	var utf16 []byte
	for _, c := range "\ufeff" + clean {
		utf16 = append(utf16, byte(c), byte(c>>8))
	}
	for name, text := range map[string]string{
		"byte order mark":      "\ufeff" + clean,
		"UTF-16":               string(utf16),
		"Windows lines":        replace("\n", "\r\n"),
		"no last newline":      strings.TrimSuffix(clean, "\n"),
		"no spaces":            replace(" = ", "="),
		"spaces":               replace("log-level = info", "  log-level\t =  info  ", "nbd-connections = ", "nbd-connections =\u00a0"),
		"colons":               replace(" = ", ": "),
		"quotes":               replace("info", `"info"`, "7s", `'7s'`),
		"upper case":           replace("log-level", "Log-Level", "nbd-connections", "NBD-CONNECTIONS", "info", "INFO"),
		"underscores":          replace("log-level", "log_level"),
		"as on a command line": replace("log-level", "--log-level"),
		"comments behind":      replace("info", "info   # not debug", "7s", `"7s" # seconds`),
		"units":                replace("64M", "64 MiB", "7s", "7 sec"),
		"units of disks":       replace("64M", "64MB"),
		"off":                  replace("false", "off"),
	} {
		got, err := Read([]string{"--config", writeFile(t, text)})
		if err != nil {
			t.Errorf("%s is refused: %v", name, err)
		} else if diff := got.Changed(want); len(diff) != 1 || diff[0] != fileFlag {
			t.Errorf("%s: the settings %v differ: %v", name, diff, values(got))
		}
	}
}

// An error names the wrong line, and the settings do not change.
func TestWrongLine(t *testing.T) {
	for line, want := range map[string]string{
		"no-such-setting = 1":             "no-such-setting",
		"node":                            "SETTING = VALUE",
		"config = x":                      "config",
		"log-rotate-size = 64m":           "write 64M",
		"retry-max = 5":                   "5s",
		"kernel-nbd = maybe":              "auto, on, off",
		"space-reserve = much":            "much",
		"nbd-connections = two":           "two",
		"http = 7780":                     "ADDR:PORT",
		"http = 127.0.0.1:http":           "ADDR:PORT",
		"node = 'a' b":                    "quotes",
		"write-throttle-end-percent=120%": "0 to 100",
		"log-connections = 65":            "0 to 64",
		"log-connections = -3":            "0 to 64",
		"nbd-connections = 070":           "0 to 64",
		"log-rotate-size = 32":            "32M",
		"index-memory = 128":              "128M",
		"nbd-client-memory = 256":         "256M",
		"nbd-client-memory = 1M":          "128M",
		"nbd-block-size = 8K":             "512, 1024",
		"node =":                          "node name",
		"http-names = a:7780":             "port",
		"http-names = a ; note":           "host name",
		"discard-zeroes = yes":            "/dev/ssd/*",
	} {
		s := New()
		f := pflag.NewFlagSet("", pflag.ContinueOnError)
		s.Flags(f)
		s.File = writeFile(t, "bind = 1.2.3.4\n"+line+"\n")
		err := s.Complete(f)
		if err == nil || !strings.Contains(err.Error(), "marsd.conf:2: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want an error with line 2 and %q", line, err, want)
		}
		if got := f.Lookup("bind").Value.String(); got != New().Node.Bind {
			t.Errorf("%q: bind has changed to %s", line, got)
		}
	}
}

func TestCommandLineWins(t *testing.T) {
	path := writeFile(t, "node = fromfile\nbind=127.0.0.1:7000\nsecret = /s\n")
	t.Setenv("MARS_SECRET", strings.Repeat("ab", 32))
	s, err := Read([]string{"--config", path, "--node", "fromflag"})
	if err != nil || s.Node.Node != "fromflag" || s.Node.Bind != "127.0.0.1:7000" {
		t.Errorf("node %q, bind %q, %v; want the node of the command line, and bind of the file", s.Node.Node, s.Node.Bind, err)
	}
	if s.Node.Secret != "" || s.Node.SecretFile != "/s" {
		t.Errorf("secret %q, file %q: want the file of the settings, not MARS_SECRET", s.Node.Secret, s.Node.SecretFile)
	}
}

// Values have their obvious meaning, and what Print writes gives the same settings again.
func TestValues(t *testing.T) {
	s, err := Read([]string{"--config", writeFile(t, `
http-names = one.example, two.example
http-names = three.example four.example
discard-zeroes = /dev/ssd/*, /dev/nvme[01]n1
nbd-max-clients = 070
nbd-block-size = 4K
write-throttle-start-percent = 60 %
write-throttle-end-percent = 90%
log-rotate-size = 65536
`)})
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprintf("%q %q %d %d %d %d %d", s.HTTP.Names, s.Node.DiscardZeroes, s.Node.NBDMaxClients, s.Kernel.BlockSize,
		s.Node.Throttle.StartPercent, s.Node.Throttle.EndPercent, s.Node.LogRotateSize)
	if want := `["one.example" "two.example" "three.example" "four.example"] ["/dev/ssd/*" "/dev/nvme[01]n1"] 70 4096 60 90 65536`; got != want {
		t.Errorf("the settings are\n%s, want\n%s", got, want)
	}
	var printed strings.Builder
	s.Print(&printed)
	again, err := Read([]string{"--config", writeFile(t, printed.String())})
	if err != nil {
		t.Fatalf("%v:\n%s", err, printed.String())
	}
	if diff := again.Changed(s); len(diff) != 1 || diff[0] != fileFlag {
		t.Errorf("the printed settings differ in %v:\n%s", diff, printed.String())
	}
}
