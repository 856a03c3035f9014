package control

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSettingsOfMarsd(t *testing.T) {
	const moved = "root = /srv/mars/\nnode = alpha # renamed\nsecret = /srv/secret\nwrong line\n"
	for _, c := range []struct {
		name, file  string
		given, want Options
		env         map[string]string
	}{
		{"all three", moved, Options{}, Options{Root: "/srv/mars", Node: "alpha", Secret: "/srv/secret"}, nil},
		{"the default root stays the default", "root = /mars\nnode = alpha\n", Options{}, Options{Node: "alpha"}, nil},
		{"the same root is named", "node = alpha\n", Options{Root: "/mars"}, Options{Root: "/mars", Node: "alpha"}, nil},
		{"an option wins", moved, Options{Node: "beta"}, Options{Root: "/srv/mars", Node: "beta", Secret: "/srv/secret"}, nil},
		{"the environment wins", moved, Options{}, Options{Root: "/srv/mars"}, map[string]string{"MARS_NODE": "beta", "MARS_SECRET": "/x"}},
		{"another root is another node", moved, Options{Root: "/tmp/b"}, Options{Root: "/tmp/b"}, nil},
		{"also by the environment", moved, Options{}, Options{}, map[string]string{"MARS_ROOT": "/tmp/b"}},
		{"a missing file", moved, Options{}, Options{}, map[string]string{"MARS_CONFIG": "/nowhere"}},
	} {
		path := filepath.Join(t.TempDir(), "marsd.conf")
		must(t, os.WriteFile(path, []byte(c.file), 0o600))
		got := c.given
		got.applySettings(Env{Settings: path, Getenv: func(name string) string { return c.env[name] }})
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}
