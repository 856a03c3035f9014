package adm

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/schema"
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

// settingCommands corrects the writers that the schema names. A setting that stays on its node is known from the state that
// the node publishes. Links with the command "" are side effects, and no settings.
var settingCommands = map[*schema.Row]string{
	schema.Retained.Row: "set-retention", schema.Protected.Row: "set-protection", schema.Archived.Row: "set-archive",
	schema.Replay.Row: "", schema.Faked.Row: "", schema.LinkOrder.Row: "", schema.LastCopy.Row: "", schema.Placed.Row: "",
}

// settingCommand returns the set-* command whose value the links of a row have; "" if there is none.
func settingCommand(row *schema.Row) string {
	if command, corrected := settingCommands[row]; corrected || row == nil {
		return command
	}
	for word := range strings.FieldsSeq(row.Writer.Commands) {
		if strings.HasPrefix(word, "set-") {
			return strings.TrimSuffix(word, ",")
		}
	}
	return ""
}

func (l *lister) listSettings() error {
	t := l.s.Tree
	l.doc.Settings, l.table.head = []listedSetting{}, []string{"RESOURCE", "NODE", "COMMAND", "VALUE"}
	if l.whole {
		dirs := []string{schema.DefaultsDir.Path, schema.OrdersDir.Path, schema.UserspaceDir.Path}
		for _, host := range symlinktree.Hosts(t) {
			dirs = append(dirs, schema.HostDefaultsDir.Of(host).Path)
		}
		l.addSettings(dirs)
	}
	for _, res := range l.resources {
		dirs := []string{symlinktree.Resource(res).Dir()}
		for _, sub := range t.Dirs(dirs[0]) {
			dirs = append(dirs, path.Join(dirs[0], sub))
		}
		l.addSettings(dirs)
	}
	return nil
}

// addSettings adds the settings in some directories, by host and command.
func (l *lister) addSettings(dirs []string) {
	var list []listedSetting
	for _, dir := range dirs {
		for _, e := range l.s.Tree.List(dir) {
			if setting := settingOf(l.s.Tree, e); setting.Value != "" {
				if setting.Broken {
					setting.InForce = l.settingInForce(setting)
				}
				list = append(list, setting)
			}
		}
	}
	slices.SortFunc(list, func(a, b listedSetting) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Command, b.Command), cmp.Compare(a.Link, b.Link))
	})
	l.doc.Settings = append(l.doc.Settings, list...)
	for _, x := range list {
		if x.Broken {
			x.Value = fmt.Sprintf("%q is broken: marsadm why", x.Value)
		}
		if x.InForce != "" {
			x.Value = x.InForce + " is in force; " + x.Value
		}
		l.row(x.Resource, x.Host, x.Command, x.Value)
	}
}

// settingInForce returns what marsd uses instead of a broken setting: a value, or "default". It is empty until marsd has told.
func (l *lister) settingInForce(x listedSetting) string {
	c := l.s.For(x.Resource).Status()
	c.Host = cmp.Or(x.Host, c.Host)
	e, ok := c.InForce().Tree.Entry(x.Link)
	if !ok {
		return "default"
	}
	e.Value = cmp.Or(schema.LocalSettingsInForce(c.Tree, c.Resource(), c.Host)[x.Link], e.Value)
	if used := settingOf(c.Tree, e); !used.Broken {
		return used.Value
	}
	return ""
}

// settingOf describes a link. Value is empty if the link is no setting, or only repeats a local one.
func settingOf(t schema.Getter, e symlinktree.Entry) listedSetting {
	at := schema.Find(e.Path)
	x := listedSetting{Resource: string(at.Res), Host: at.Host, Command: settingCommand(at.Row), Link: e.Path}
	if x.Command == "" || at.Row == schema.Retained.Row && schema.Retention.Of(at.Res, at.Host).Exists(t) ||
		at.Row == schema.Protected.Row && schema.Protect.Of(at.Res, at.Host).Exists(t) {
		return x
	}
	switch value, err := at.Decode(e.Value); {
	case err != nil:
		x.Value, x.Broken = e.Value, true
	case x.Command == "set-link":
		x.Value = e.Value + " " + e.Path
	default:
		x.Value = settingText(at, value, plainNumber(e.Path, e.Value))
	}
	return x
}

// settingText returns a value in the words of its command, as far as that depends on its row.
func settingText(at schema.Place, value any, stored string) string {
	switch number, _ := value.(int64); at.Row {
	case schema.ReplayDelay.Row, schema.VerifyInterval.Row:
		return settingSpan(number)
	case schema.TrafficLimit.Row, schema.PeerTrafficLimit.Row, schema.ResourceTrafficLimit.Row:
		return strings.TrimSpace(at.Key + " " + input.FormatSize(number<<10) + " " + at.Peer)
	case schema.TokenRequired.Row:
		return map[any]string{true: "token", false: "secret"}[value]
	case schema.SyncMode.Row:
		return strings.ReplaceAll(stored, ",", " ")
	case schema.VolumeBlockSize.Row:
		return stored + " (volume " + at.Key + ")"
	case schema.StartUnit.Row:
		return stored + " (start)"
	case schema.StopUnit.Row:
		return stored + " (stop)"
	case schema.AllowedUnits.Row:
		return stored + " (allowed here)"
	}
	return typedSettingText(at, value, stored)
}

// typedSettingText is settingText for the values whose type tells their words.
func typedSettingText(at schema.Place, value any, stored string) string {
	switch v := value.(type) {
	case bool:
		return map[bool]string{true: "on", false: "off"}[v]
	case schema.TimelineState:
		return typedSettingText(at, v.Policy(), stored)
	case schema.RetentionPolicy:
		return input.FormatSpan(v.Keep) + settingOption("daily", v.Daily, v.Daily) + settingOption("max-size", v.MaxSize, input.FormatSize(v.MaxSize))
	case schema.ArchiveState:
		return v.Target + " " + settingSpan(v.Keep) + settingOption("daily", v.Daily, v.Daily) +
			settingOption("interval", v.Interval, settingSpan(v.Interval)) + settingOption("lock", v.Lock, settingSpan(v.Lock))
	case schema.CopyWish:
		return fmt.Sprint(v.Copies) + settingOption("pool", v.Pool, v.Pool) + settingOption("spread", v.Spread, v.Spread) +
			settingOption("replace-after", v.ReplaceAfter, settingSpan(v.ReplaceAfter))
	case schema.DiskOfVolume:
		return at.Key + "=" + v.Path
	case schema.NodeKey:
		return map[bool]string{false: v.Key, true: "none"}[v.Revoked]
	case schema.FirstLog: // each join writes this link
		return map[bool]string{true: fmt.Sprint(v.Seq)}[v.NotCopied]
	}
	return stored
}

func settingSpan(seconds int64) string { return input.FormatSpan(time.Duration(seconds) * time.Second) }

// settingOption returns an option with a text, unless its value is zero.
func settingOption[T comparable](name string, value T, text any) string {
	if value == *new(T) {
		return ""
	}
	return fmt.Sprintf(" --%s %v", name, text)
}
