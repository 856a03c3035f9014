package control

import (
	"cmp"
	"path/filepath"

	"mars/internal/format/conf"
)

// SettingsFile returns the path of the settings of marsd; "" if there is none.
func (e Env) SettingsFile() string { return cmp.Or(e.Getenv("MARS_CONFIG"), e.Settings) }

// applySettings takes root, node and secret from the settings of marsd, where neither an option nor the environment
// gives them. The file describes one node: it does not count for another root. Wrong lines are left to marsd --check,
// and a file that cannot be read counts as empty.
func (o *Options) applySettings(env Env) {
	path := env.SettingsFile()
	if path == "" {
		return
	}
	lines, _ := conf.ReadFile(path)
	file := make(map[string]string)
	for _, l := range lines {
		if l.Err == nil {
			file[l.Name] = l.Value
		}
	}
	theirs := filepath.Clean(cmp.Or(file["root"], defaultRoot))
	switch ours := cmp.Or(o.Root, env.Getenv("MARS_ROOT")); {
	case ours != "" && filepath.Clean(ours) != theirs:
		return
	case ours == "" && theirs != defaultRoot:
		o.Root = theirs
	}
	if env.Getenv("MARS_NODE") == "" {
		o.Node = cmp.Or(o.Node, file["node"])
	}
	if env.Getenv("MARS_SECRET") == "" {
		o.Secret = cmp.Or(o.Secret, file["secret"])
	}
}
