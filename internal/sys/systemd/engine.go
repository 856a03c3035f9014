package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/internal/sys/lists"
)

// generatedMarker begins the lines by which this package recognises its files.
const generatedMarker = "### GENERATED "

// dependencies are the directives whose values are names of units.
var dependencies = []string{
	"After", "Before", "BindsTo", "BoundBy", "Conflicts", "OnFailure", "OnSuccess", "PartOf", "PropagatesStopTo",
	"Requires", "Requisite", "Sockets", "Service", "StopPropagatedFrom", "Unit", "Upholds", "Wants", "Also", "RequiredBy", "WantedBy",
}

// Report lists what Generate has done.
type Report struct {
	Written []string // new or changed
	Same    []string
}

// maxUnits limits the units of one resource.
const maxUnits = 1000

// Generate writes the named units and all units that they refer to, and makes systemd load them. Units without a template are left to the
// administrator.
func (e *Engine) Generate(ctx context.Context, units []string, vars Vars) (Report, error) {
	var rep Report
	list, err := e.expandAll(units, vars)
	if err != nil {
		return rep, err
	}
	var start, enable []string
	// This file exists while systemd has not loaded all that was written. After a failure everything is announced again.
	pending := filepath.Join(e.cfg.UnitDir, ".marsadm-pending-"+vars["res"])
	_, statErr := os.Lstat(pending)
	again := statErr == nil
	for _, u := range list {
		changed, err := e.write(u, vars)
		if err != nil {
			return rep, err
		}
		if changed && !again && len(rep.Written) == 0 {
			if err := errors.Join(os.MkdirAll(e.cfg.UnitDir, 0o755), os.WriteFile(pending, nil, 0o600)); err != nil {
				return rep, err
			}
		}
		if !changed && !again {
			rep.Same = append(rep.Same, u.name)
			continue
		}
		rep.Written = append(rep.Written, u.name)
		if u.template.marked("ALWAYS_START") {
			start = append(start, u.name)
		}
		if !u.template.marked("ALWAYS_DISABLED") && filepath.Ext(u.name) != scriptSuffix && strings.Contains(u.text, "\n[Install]") {
			enable = append(enable, u.name)
		}
	}
	if err := e.announce(ctx, rep.Written, enable, start); err != nil {
		return rep, err
	}
	if err := os.Remove(pending); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return rep, err
	}
	return rep, nil
}

// Check returns an error unless the templates make valid units of these names, and of all that they refer to. It writes nothing.
func (e *Engine) Check(units []string, vars Vars) error {
	_, err := e.expandAll(units, vars)
	return err
}

// HasTemplate reports whether a template makes the unit.
func (e *Engine) HasTemplate(unit string, vars Vars) (bool, error) {
	list, err := e.expandAll([]string{unit}, vars)
	return len(list) > 0, err
}

// expanded is the text of a unit or script.
type expanded struct {
	template   Template
	name, text string
	refs       []string // units that the text names
}

// expandAll expands the templates of units and of the units that they name. Units without a template are left out.
func (e *Engine) expandAll(units []string, vars Vars) (list []expanded, err error) {
	templates, err := LoadTemplates(e.cfg.TemplateDirs)
	if err != nil {
		return nil, err
	}
	seen := make(map[string]bool)
	for queue := slices.Clone(units); len(queue) > 0; queue = queue[1:] {
		name := queue[0]
		if name == "" || seen[name] {
			continue
		}
		seen[name] = true
		if len(seen) > maxUnits {
			return nil, fmt.Errorf("the templates need more than %d units", maxUnits)
		}
		t, text, refs, err := e.instance(templates, name, vars)
		if err != nil {
			return nil, err
		}
		if t != nil {
			list = append(list, expanded{*t, name, text, refs})
			queue = append(queue, refs...)
		}
	}
	return list, nil
}

// announce makes systemd load the written units, and enables and starts some of them.
func (e *Engine) announce(ctx context.Context, written, enable, start []string) error {
	if !slices.ContainsFunc(written, isUnit) {
		return nil
	}
	if err := e.Reload(ctx); err != nil {
		return err
	}
	for _, n := range enable {
		if err := e.systemctl(ctx, "enable", n); err != nil {
			return err
		}
	}
	for _, n := range start {
		if err := e.Start(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

// instance finds the template of a unit and expands it. A nil template means that
// there is none.
func (e *Engine) instance(templates []Template, unit string, vars Vars) (*Template, string, []string, error) {
	if err := validUnit(unit); err != nil {
		return nil, "", nil, err
	}
	for i := range templates {
		t := &templates[i]
		x := e.expander(vars)
		found, ok, err := t.match(unit, x)
		if err != nil {
			return nil, "", nil, err
		}
		if !ok {
			continue
		}
		maps.Copy(x.vars, found)
		x.quote = quoteInUnit
		if !isUnit(unit) {
			x.quote = quoteInScript
		}
		text, err := x.expand(t.Body)
		if err != nil {
			return nil, "", nil, fmt.Errorf("template %s for unit %s: %w", t.Path, unit, err)
		}
		if err := checkMountName(unit, text); err != nil {
			return nil, "", nil, fmt.Errorf("template %s: %w", t.Path, err)
		}
		return t, text, e.references(text), nil
	}
	return nil, "", nil, nil
}

// checkMountName returns an error for a mount unit that systemd would refuse: its name has to follow from its directory.
func checkMountName(unit, text string) error {
	ext := filepath.Ext(unit)
	if ext != ".mount" && ext != ".automount" {
		return nil
	}
	for line := range strings.SplitSeq(text, "\n") {
		if where, ok := strings.CutPrefix(strings.TrimSpace(line), "Where="); ok && EscapePath(where)+ext != unit {
			return fmt.Errorf("systemd refuses the unit %s: for Where=%s it has to be %s; "+
				"in the name of the template write @escvar{VAR} instead of @{VAR}", unit, where, EscapePath(where)+ext)
		}
	}
	return nil
}

func (e *Engine) expander(vars Vars) *expander {
	return &expander{vars: maps.Clone(vars), escape: e.cfg.Escape, incape: e.cfg.Incape, eval: e.cfg.Eval}
}

// references lists the units that a text names.
func (e *Engine) references(text string) []string {
	var out []string
	for line := range strings.SplitSeq(text, "\n") {
		key, value, ok := strings.Cut(strings.TrimSpace(line), "=")
		if !ok {
			continue
		}
		namesUnits := slices.Contains(e.cfg.Dependencies, strings.TrimSpace(key))
		if comment, is := strings.CutPrefix(key, "#"); is {
			namesUnits = strings.TrimSpace(comment) == "ALSO"
		}
		if !namesUnits {
			continue
		}
		for name := range strings.FieldsSeq(value) {
			if validUnit(name) == nil && !slices.Contains(out, name) {
				out = append(out, name)
			}
		}
	}
	return out
}

// isUnit reports whether a name is that of a systemd unit, not of a script.
func isUnit(name string) bool { return filepath.Ext(name) != scriptSuffix }

// validUnit returns an error unless name is the plain file name of a unit or script.
func validUnit(name string) error {
	isFileName := name != "" && len(name) <= 255 && !strings.ContainsAny(name, "/\n\x00 \t")
	hidden := strings.HasPrefix(name, ".")
	likeOption := strings.HasPrefix(name, "-") && filepath.Ext(name) == ""
	if !isFileName || hidden || likeOption {
		return fmt.Errorf("%q is not the name of a unit", name)
	}
	if !slices.Contains(suffixes, filepath.Ext(name)) {
		return fmt.Errorf("%q is not the name of a unit: it ends in none of %s", name, strings.Join(suffixes, " "))
	}
	return nil
}

// place returns the path and the mode of a unit's file.
func (e *Engine) place(unit string) (path string, mode fs.FileMode) {
	if filepath.Ext(unit) == scriptSuffix {
		return filepath.Join(e.cfg.ScriptDir, unit), 0o544
	}
	return filepath.Join(e.cfg.UnitDir, unit), 0o444
}

// write writes the file of a unit, unless it has this text already.
func (e *Engine) write(u expanded, vars Vars) (changed bool, err error) {
	t := u.template
	unit := u.name
	text := u.text
	path, mode := e.place(unit)
	var head strings.Builder
	fmt.Fprintf(&head, "%sFROM %s\n%sNAME %s\n%sTO %s\n%sROOT %s\n%sRESOURCE %s\n### TEMPLATE MTIME %s\n",
		generatedMarker, t.Path, generatedMarker, unit, generatedMarker, path,
		generatedMarker, vars["mars"], generatedMarker, vars["res"], t.ModTime.UTC().Format("2006-01-02T15:04:05.000000000Z"))
	for _, r := range u.refs {
		fmt.Fprintf(&head, "###   REF: %s\n", r)
	}
	if t.marked("KEEP_RUNNING") {
		head.WriteString("### KEEP_RUNNING\n")
	}
	shebang := ""
	if strings.HasPrefix(text, "#!") {
		line, rest, _ := strings.Cut(text, "\n")
		shebang, text = line+"\n", rest
	}
	text = shebang + head.String() + text
	switch old, err := os.ReadFile(path); {
	case err == nil && string(old) == text:
		return false, nil
	case err == nil && !isGenerated(string(old)):
		return false, fmt.Errorf(
			"%s exists and has not been generated: remove it, or name the unit of template %s differently", path, t.Path)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return false, err
	}
	return true, replaceFile(path, text, mode, t.ModTime)
}

// replaceFile lets a file appear complete, also after a power cut.
func replaceFile(path, text string, mode fs.FileMode, modified time.Time) error {
	dir, name := filepath.Split(path)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	tmp := filepath.Join(dir, ".tmp."+name)
	if err := os.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	if err := errors.Join(err, f.Sync(), f.Close(), os.Chtimes(tmp, modified, modified)); err != nil {
		return err
	}
	return os.Rename(tmp, path)
}

// IsGenerated reports whether a template has made a unit or script.
func (e *Engine) IsGenerated(unit string) bool {
	if validUnit(unit) != nil {
		return false
	}
	path, _ := e.place(unit)
	text, _ := os.ReadFile(path)
	return isGenerated(string(text))
}

func isGenerated(text string) bool {
	return strings.HasPrefix(text, generatedMarker) || (strings.HasPrefix(text, "#!") && strings.Contains(text, "\n"+generatedMarker))
}

// existing is a generated file.
type existing struct{ name, path, text string }

func (x existing) header(key string) string {
	_, rest, _ := strings.Cut(x.text, "\n"+generatedMarker+key+" ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// existing lists the files that have been generated for the tree at root.
func (e *Engine) existing(root string) []existing {
	var out []existing
	for _, dir := range []string{e.cfg.UnitDir, e.cfg.ScriptDir} {
		list, err := os.ReadDir(dir)
		if err != nil {
			continue // no directory, no units
		}
		for _, entry := range list {
			if !entry.Type().IsRegular() || validUnit(entry.Name()) != nil {
				continue
			}
			x := existing{name: entry.Name(), path: filepath.Join(dir, entry.Name())}
			text, err := os.ReadFile(x.path)
			x.text = string(text)
			if err == nil && isGenerated(x.text) && x.header("ROOT") == root {
				out = append(out, x)
			}
		}
	}
	return out
}

// Generated lists the units and scripts that have been generated for a resource of the tree at root.
func (e *Engine) Generated(root, res string) (names []string) {
	for _, x := range e.existing(root) {
		if x.header("RESOURCE") == res {
			names = append(names, x.name)
		}
	}
	return names
}

// Resources lists the resources of the tree at root that have generated units.
func (e *Engine) Resources(root string) []string {
	out := lists.Map(e.existing(root), func(x existing) string { return x.header("RESOURCE") })
	slices.Sort(out)
	return slices.Compact(out)
}

// Remove stops and deletes the generated units of a resource of the tree at root, except those in keep. Units with KEEP_RUNNING are
// deleted without being stopped.
func (e *Engine) Remove(ctx context.Context, root, res string, keep ...string) (removed []string, err error) {
	var errs []error
	for _, x := range e.existing(root) {
		if x.header("RESOURCE") != res || slices.Contains(keep, x.name) {
			continue
		}
		if filepath.Ext(x.name) != scriptSuffix && !strings.Contains(x.text, "\n### KEEP_RUNNING\n") {
			if err := e.Stop(ctx, x.name); err != nil {
				errs = append(errs, err)
				continue
			}
			// This fails for a unit that was never enabled, which does not matter.
			_ = e.systemctl(ctx, "disable", x.name)
		}
		if err := os.Remove(x.path); err != nil {
			errs = append(errs, err)
			continue
		}
		removed = append(removed, x.name)
	}
	if slices.ContainsFunc(removed, isUnit) {
		errs = append(errs, e.Reload(ctx))
	}
	return removed, errors.Join(errs...)
}
