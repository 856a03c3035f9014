package cli

import (
	"context"
	"fmt"
	"path/filepath"
	"sort"
	"strconv"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/cmd/marsadm/macro"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

func treeVerbs() []verb {
	return []verb{{
		name: "tree", args: "[RES]",
		help: "list the links with their ages, writers and pending requests",
		about: "-v also lists deleted links. BROKEN marks a value that marsd ignores, and pending marks a request " +
			"that it has not carried out yet.",
		example: "marsadm tree r0",
		res:     optRes, readOnly: true, anyResource: true, json: true, run: treeVerb,
	}}
}

// treeLink is a link as `marsadm tree` shows it.
type treeLink struct {
	Path    string  `json:"path"`
	Value   string  `json:"value"`
	Age     float64 `json:"age_seconds"` // by the clock of this machine; negative: the stamp is in its future
	Writer  string  `json:"writer"`      // kind of writer of such links
	Meaning string  `json:"meaning"`     // explanation of the value, or empty
	Pending string  `json:"pending"`     // what marsd has not done yet, or empty
	Broken  string  `json:"broken"`      // error in the value, or empty
	Deleted bool    `json:"deleted"`
}

// treeDocument is `tree --json`.
type treeDocument struct {
	jsonHead
	Root  string     `json:"root"`
	Links []treeLink `json:"links"`
}

func treeVerb(ctx context.Context, s *session, args []string) error {
	word := "all"
	if len(args) > 0 {
		word = args[0]
	}
	var dirs []string
	if word == "all" {
		dirs = allDirs(s.Tree.Snapshot(), "")
	} else {
		list, err := s.resources(ctx, &verb{name: "tree", anyResource: true}, word)
		if err != nil {
			return err
		}
		for _, r := range list {
			dirs = append(dirs, allDirs(s.Tree.Snapshot(), symlinktree.Resource(r).Dir())...)
		}
	}
	b := s.describeLinks(dirs)
	if s.opt.json {
		return s.printJSON(s.out.write, treeDocument{s.jsonHead(), s.Tree.Root(), append([]treeLink{}, b.links...)})
	}
	s.print("%s", b.text(s.Tree.Root()))
	return nil
}

func (s *session) describeLinks(dirs []string) *treeBuilder {
	b := &treeBuilder{c: s.context("")}
	for _, d := range dirs {
		b.dir(d, s.entries(d))
	}
	return b
}

// allDirs returns dir and all directories below it.
func allDirs(t symlinktree.Reader, dir string) []string {
	out := []string{dir}
	for _, d := range t.Dirs(dir) {
		out = append(out, allDirs(t, filepath.Join(dir, d))...)
	}
	return out
}

// entries returns the links of a directory, with --verbose the tombstones, too.
func (s *session) entries(dir string) []symlinktree.Entry {
	out := append([]symlinktree.Entry(nil), s.Tree.List(dir)...)
	if s.opt.verbose > 0 {
		for _, e := range s.Tree.Dir(dir) {
			if e.IsDeleted() {
				out = append(out, e)
			}
		}
	}
	sort.Slice(out, func(i, k int) bool { return out[i].Path < out[k].Path })
	return out
}

// treeBuilder describes links. It reads only the tree.
type treeBuilder struct {
	c     *macro.Context
	links []treeLink
}

func (b *treeBuilder) dir(dir string, list []symlinktree.Entry) {
	for _, e := range list {
		p := schema.Find(e.Path)
		l := treeLink{Path: e.Path, Value: e.Value, Age: b.c.Real.Sub(e.Stamp.Time()).Round(time.Millisecond).Seconds(),
			Writer: writerOf(p), Deleted: e.IsDeleted()}
		if !l.Deleted {
			if err := symlinktree.CheckValue(e.Path, e.Value); err != nil {
				l.Broken = err.Error()
			}
			l.Meaning = b.meaning(p, e.Value)
			l.Pending = b.pending(p)
		}
		b.links = append(b.links, l)
	}
}

// writerOf returns the program and host that write links of that kind. Stamps have no name, but the schema tells the writer of each path.
func writerOf(p schema.Place) string {
	switch daemon := p.Writer().Daemon; {
	case daemon && p.Host == "":
		return "marsd"
	case daemon:
		return "marsd on " + p.Host
	case p.Host == "", p.Dir == schema.AddressDir.Row, p.Dir == schema.HostDefaultsDir.Row:
		return "marsadm"
	case p.Traits.Has(schema.Local), p.Dir == schema.HostStatusDir.Row, p.Row == schema.UnitStatus.Row:
		return "marsadm on " + p.Host
	}
	return "marsadm for " + p.Host
}

// meaning explains a value, or returns "" if it needs no explanation.
func (b *treeBuilder) meaning(p schema.Place, text string) string {
	decoded, err := p.Decode(text)
	if err != nil {
		if p.Check(text) == nil { // marsd does not report it
			return "ignored: " + err.Error()
		}
		return ""
	}
	switch v := decoded.(type) {
	case symlinktree.Stamp:
		if v != 0 {
			return v.Time().In(b.c.Real.Location()).Format("2006-01-02 15:04:05") + ", " + wording.CompactSpan(max(0, b.c.Real.Sub(v.Time()))) + " ago"
		}
	case int64:
		return numberMeaning(v, p.Row.Format.Unit)
	case symlinktree.ReplayCode:
		if v.Code < 0 {
			return status.ErrnoText(text)
		}
	case symlinktree.Replay:
		text = logText(v.Seq, v.Origin) + " up to " + wording.HumanNumber(float64(v.Min))
		if v.Len > 0 {
			text += ", " + wording.HumanNumber(float64(v.Len)) + " dirty"
		}
		return text
	case symlinktree.Version:
		return logText(v.Seq, v.Origin) + " has " + wording.HumanNumber(float64(v.Pos))
	case lineage.Link:
		return lineageMeaning(v)
	}
	return ""
}

func logText(seq int, origin string) string { return "log " + strconv.Itoa(seq) + " of " + origin }

// numberMeaning converts a number with a unit for people.
func numberMeaning(n int64, unit schema.Unit) string {
	switch {
	case unit == schema.Bytes:
		return wording.HumanNumber(float64(n))
	case unit == schema.KiBPerSecond && n > 0:
		return wording.HumanNumber(float64(n*1024)) + "/s"
	case unit == schema.Errno && n != 0:
		return status.ErrnoText(strconv.FormatInt(n, 10))
	}
	return ""
}

// lineageMeaning explains the lineage link of a log.
func lineageMeaning(link lineage.Link) string {
	if link.Prev.Log.IsZero() {
		return "the first log"
	}
	text := "continues " + logText(link.Prev.Log.Seq, link.Prev.Log.Host) + " at " + wording.HumanNumber(float64(link.Prev.Offset))
	if link.Gap {
		text += ", after writes that are in no log"
	}
	return text
}

// confirmingLinks has for each switch the link that shows that marsd has carried it out.
var confirmingLinks = map[schema.Flag]schema.Flag{
	schema.Attach:      schema.IsAttached,
	schema.Connect:     schema.IsCopying,
	schema.AllowReplay: schema.IsReplaying,
	schema.AllowSync:   schema.IsSyncing,
}

// pending returns what marsd still has to do for a link, "" if there is nothing.
func (b *treeBuilder) pending(p schema.Place) string {
	t := b.c.Tree
	if p.Traits.Has(schema.Request) {
		return "marsd has not yet carried this request out"
	}
	if p.Row == schema.Primary.Row {
		for _, h := range status.Members(t, string(p.Res)) {
			switch is, should := schema.IsPrimary.Of(p.Res, h).Get(t), schema.Primary.Of(p.Res).Is(t, h); {
			case is && !should:
				return h + " still is primary"
			case !is && should:
				return h + " is not yet primary"
			}
		}
	}
	for sw, state := range confirmingLinks {
		if sw.Row != p.Row {
			continue
		}
		switch wanted, is := sw.Of(p.Res, p.Host).Get(t), state.Of(p.Res, p.Host).Get(t); {
		case !wanted && is:
			return state.Row.Name() + " is still 1"
		case wanted && !is && sw == schema.Attach:
			return state.Row.Name() + " is still 0"
		}
	}
	return ""
}

// text returns the links, a block for each directory.
func (b *treeBuilder) text(root string) string {
	var out strings.Builder
	width, last := 0, "?"
	for _, l := range b.links {
		width = max(width, min(32, len(filepath.Base(l.Path))))
	}
	for _, l := range b.links {
		dir := filepath.Dir(l.Path)
		if dir != last {
			last = dir
			fmt.Fprintf(&out, "%s\n", strings.TrimSuffix(filepath.Join(root, dir), "/."))
		}
		value := l.Value
		if l.Meaning != "" {
			value += "  (" + l.Meaning + ")"
		}
		when := wording.CompactSpan(time.Duration(l.Age*float64(time.Second))) + " ago"
		if l.Age < 0 {
			when = wording.CompactSpan(time.Duration(-l.Age*float64(time.Second))) + " AHEAD of the clock"
		}
		fmt.Fprintf(&out, "  %-*s  %s  [%s, %s]\n", width, filepath.Base(l.Path), value, l.Writer, when)
		for _, note := range []struct{ what, text string }{{"pending", l.Pending}, {"BROKEN, ignored", l.Broken}} {
			if note.text != "" {
				fmt.Fprintf(&out, "  %-*s  ^ %s: %s\n", width, "", note.what, note.text)
			}
		}
	}
	return out.String()
}
