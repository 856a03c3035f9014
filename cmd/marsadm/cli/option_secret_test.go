package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestSecretsByReference(t *testing.T) {
	file := filepath.Join(t.TempDir(), "urls")
	must(t, os.WriteFile(file, []byte("https://a/1\nhttps://b/2\n"), 0o600))
	getenv := func(name string) string { return map[string]string{"SECRET": " value\n"}[name] }
	for _, c := range []struct{ command, option, typed, want string }{
		{"join-cluster", "token", "env:SECRET", "value"},
		{"join-cluster", "token", "as.typed", "as.typed"},
		{"setup", "join", "env:SECRET", "value"},
		{"setup", "notify-heartbeat", "env:SECRET", "value"},
		{"setup", "notify", "mailto:root,https://c/x,y,file:" + file, "mailto:root,https://c/x,y,https://a/1\nhttps://b/2"},
		{"setup", "site", "env:SECRET", "env:SECRET"},
	} {
		values := optionValues{c.option: c.typed}
		err := findVerb(c.command).resolveSecrets(values, getenv)
		if err != nil || values[c.option] != c.want {
			t.Errorf("--%s %s gives %q, want %q: %v", c.option, c.typed, values[c.option], c.want, err)
		}
	}
}

func TestInvitePrintsTokenOutsideOfArguments(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.startDaemon("alive")
	r.put("todo-global/key-hosta -> " + strings.Repeat("a", 52))
	line := regexp.MustCompile(`(?m)^MARS_TOKEN=[a-z2-7]{26}\.a{52} marsadm join-cluster hosta \S+ --token env:MARS_TOKEN$`)
	if out := r.ok("invite", "hostc").out; !line.MatchString(out) {
		t.Errorf("invite prints %q", out)
	}
}

func TestErrorsShowNoSecret(t *testing.T) {
	const secret = "hidden"
	token := secret + strings.Repeat("b", 20) + "." + strings.Repeat("a", 52)
	invitation := "mars1." + secret + strings.Repeat("A", 60)
	url := "https://" + secret + ".example/" + secret
	r := newRig(t, "hostb")
	must(t, os.WriteFile(r.dir+"/empty", nil, 0o600))
	for _, command := range []string{
		"join-cluster " + token,
		"join-cluster hosta " + token,
		"join-cluster hosta 192.0.2.1 " + token,
		"join-cluster hosta 192.0.2.1 --token env:" + token,
		"join-cluster hosta 192.0.2.1 --token file:" + token,
		"join-cluster hosta 192.0.2.1 --token file:$DIR/empty",
		"MARS_TOKEN=" + token + " join-cluster hosta",
		invitation,
		"setup --vg vg0 " + invitation,
		"setup --vg vg0 --join mars1.AAAA " + secret,
		"setup --vg vg0 --join env:MARS_TOKEN",
		"setup --notify mailto:root " + url,
		"setup --notify file:" + url,
		"setup --no-encryption=" + url,
		"notify-test " + url,
	} {
		for _, format := range []string{"", " --json"} {
			res := r.run(strings.Fields(command + format)...)
			if res.code != ExitUsage || strings.Contains(res.out+res.err, secret) {
				t.Errorf("%s%s: exit %d: %s%s", command, format, res.code, res.out, res.err)
			}
		}
	}
}
