package input

import "testing"

func TestShellWord(t *testing.T) {
	for in, want := range map[string]string{"r0": "r0", "/a/b-c_d": "/a/b-c_d", "a b": "'a b'", "it's": `'it'\''s'`, "": "''", "$x": "'$x'"} {
		if got := ShellWord(in); got != want {
			t.Errorf("ShellWord(%q) = %q, want %q", in, got, want)
		}
	}
}
