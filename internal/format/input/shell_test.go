package input

import "testing"

func TestShellWord(t *testing.T) {
	for in, want := range map[string]string{"r0": "r0", "/a/b-c_d": "/a/b-c_d", "a b": "'a b'", "it's": `'it'\''s'`, "": "''", "$x": "'$x'"} {
		if got := ShellWord(in); got != want {
			t.Errorf("ShellWord(%q) = %q, want %q", in, got, want)
		}
	}
}

func TestIsShellWords(t *testing.T) {
	for _, line := range []string{"a;b", "$a", "`a`", "a\n", "'a", `\'a;b'`, `\\'`, `"a"`, "a*", "~", "a >b", "'a';'b'"} {
		if IsShellWords(line) {
			t.Errorf("%q counts as plain words", line)
		}
		if quoted := ShellWords("--x=1", line, ""); !IsShellWords(quoted) {
			t.Errorf("%q does not count as plain words", quoted)
		}
	}
}
