package cli

import (
	"cmp"
	"fmt"

	"mars/cluster/model/setting"
	"mars/symlinktree"
)

// listedSetting is one stored value of a set-* command.
type listedSetting struct {
	Resource string `json:"resource"` // empty: of a node or of the cluster
	Host     string `json:"host"`     // empty: of all nodes
	Command  string `json:"command"`
	Value    string `json:"value"` // in the words of the command
	Link     string `json:"link"`
	Broken   bool   `json:"broken"`             // Value is the text of a link that cannot be read
	InForce  string `json:"in_force,omitempty"` // instead of a broken link
}

func (l *lister) listSettings() error {
	l.doc.Settings, l.table.head = []listedSetting{}, []string{"RESOURCE", "NODE", "COMMAND", "VALUE"}
	if l.whole {
		l.addSettings(setting.ClusterValues(l.s.Tree))
	}
	for _, res := range l.resources {
		l.addSettings(setting.ResourceValues(l.s.Tree, symlinktree.Resource(res)))
	}
	return nil
}

func (l *lister) addSettings(values []setting.Value) {
	for _, v := range values {
		x := listedSetting{Resource: string(v.At.Res), Host: v.At.Host, Command: v.Row.Command, Value: v.Words, Link: v.Path, Broken: v.Broken}
		shown := v.Words
		if v.Broken {
			x.InForce, shown = l.settingInForce(x), fmt.Sprintf("%q is broken: marsadm why", shown)
		}
		if x.InForce != "" {
			shown = x.InForce + " is in force; " + shown
		}
		l.doc.Settings = append(l.doc.Settings, x)
		l.row(x.Resource, x.Host, x.Command, shown)
	}
}

// settingInForce returns what marsd uses instead of a broken setting: a value, or "default". It is empty until marsd has told.
func (l *lister) settingInForce(x listedSetting) string {
	c := l.s.For(x.Resource).Status()
	c.Host = cmp.Or(x.Host, c.Host)
	switch v, set := inForce(c, x.Link); {
	case !set:
		return "default"
	case !v.Broken:
		return v.Words
	}
	return ""
}
