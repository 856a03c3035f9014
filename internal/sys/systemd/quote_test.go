package systemd

import (
	"os/exec"
	"strings"
	"testing"
)

func expandWith(quote func(string, string) (string, error), text, value string) (string, error) {
	x := &expander{vars: Vars{"v": value, "devs": value}, escape: "@", quote: quote}
	x.eval = func(text string, vars Vars, observe func(string)) (string, error) {
		observe("/link" + value)
		return strings.NewReplacer("LINK", "/link"+value, "VAR", vars["v"]).Replace(text), nil
	}
	return x.expand(text)
}

func TestValuesInUnits(t *testing.T) {
	const refused = "refused"
	for _, c := range []struct{ text, value, want string }{
		{"ExecStart=/bin/x @{v}", "/run/r0.sock", "ExecStart=/bin/x /run/r0.sock"},
		{"ExecStart=/bin/x @{v}", "/a ; /bin/y", `ExecStart=/bin/x "/a ; /bin/y"`},
		{"ExecStop=/bin/x \\\n  @{v}", `$A %n "\`, "ExecStop=/bin/x \\\n  " + `"$$A %%n \"\\"`},
		{"ExecStart=/bin/x @{devs}", "/dev/a ;", `ExecStart=/bin/x /dev/a ";"`},
		{`ExecStart=/bin/x "@{v}"`, "/my disk", `ExecStart=/bin/x "/my disk"`},
		{`ExecStart=/bin/x "@{v}"`, `" ; /bin/y "`, refused},
		{"ExecStart=/bin/sh -c 'x @{v}'", "/a;y", refused},
		{"ExecStart=/bin/sh -c 'x @{v}'", `\x3by`, refused},
		{"ExecStart=/bin/sh -c 'x @{v}'", `mnt-a\x2db.mount`, `ExecStart=/bin/sh -c 'x mnt-a\x2db.mount'`},
		{"Environment=A=@{v}", "1 B=2", `Environment=A="1 B=2"`},
		{"What=@{v}", "/my disk %i", "What=/my disk %%i"},
		{"Description=@{v}", `a\`, refused},
		{"Description=@{v}", "a\rExecStart=/bin/y", refused},
		{"@eval{ExecStart=/bin/x LINK ; /bin/z}", " ; /bin/y", `ExecStart=/bin/x "/link ; /bin/y" ; /bin/z`},
		{"ExecStart=/bin/x @eval{VAR %n}", "$A", `ExecStart=/bin/x "$$A" %n`},
		{"ExecStart=/bin/x @eval{VAR}", "a b", "ExecStart=/bin/x a b"},
		{"ExecStart=/bin/sh -c 'x @eval{LINK}'", ";y", refused},
		{"Requires=@escvar{v}.mount", "/a b", `Requires=a\x20b.mount`},
	} {
		got, err := expandWith(quoteInUnit, c.text, c.value)
		if err != nil {
			got = refused
		}
		if got != c.want {
			t.Errorf("%q with %q: %q, %v; want %q", c.text, c.value, got, err, c.want)
		}
	}
}

// A shell prints the value as it is, or the template is refused.
func TestValuesInScripts(t *testing.T) {
	for text, mayRefuse := range map[string]bool{
		"printf %s @{v}": false, `printf %s "@{v}"`: true, "printf %s '@{v}'": true, "# it's a comment\nprintf %s @{v}": false,
		"sh -c '\nprintf %s @{v}\n'": true,
	} {
		for _, value := range []string{"/plain", "a b", "a;echo b", "$(echo b)", "`echo b`", `'`, `"`, `\`, "*", "$HOME", "a'; echo 'b"} {
			script, err := expandWith(quoteInScript, text, value)
			if err != nil && mayRefuse && value != "/plain" {
				continue
			}
			if out, _ := exec.Command("sh", "-c", script).CombinedOutput(); string(out) != value {
				t.Errorf("%q with %q prints %q, %v", text, value, out, err)
			}
		}
	}
}
