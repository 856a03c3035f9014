package cli

import (
	"context"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// setVerb returns the command of a setting. v has its help and options; set gets the parsed value.
func setVerb[T any](s setting.Setting[T], set func(context.Context, *job, T) error, v verb) verb {
	row, access := s.Row, rules.AccessFor(s.Row)
	v.name = row.Command
	v.args = row.Syntax.Usage
	v.min = row.Syntax.Min
	v.max = row.Syntax.Max
	v.guests, v.anyResource = access.Guests, access.AnyResource
	v.each = func(ctx context.Context, j *job) error {
		value, err := s.Parse(j.args)
		if err != nil {
			return err
		}
		return set(ctx, j, value)
	}
	return withSetting(row, v)
}

// storeVerb is setVerb for a setting that needs no check against the tree.
func storeVerb(s setting.Setting[setting.Text], v verb) verb {
	return setVerb(s, func(_ context.Context, j *job, t setting.Text) error { return j.store(s.Row, t) }, v)
}

// getVerb returns the command that prints a setting. Unless v has an action, it prints the value in force of the main link.
func getVerb(row *setting.Row, v verb) verb {
	v.name, v.readOnly = "get-"+strings.TrimPrefix(row.Command, "set-"), true
	if v.each == nil && v.run == nil {
		v.each = func(_ context.Context, j *job) error {
			return j.printSetting(row, row.Path(schema.Names{Res: j.Res, Host: j.Host}))
		}
	}
	return withSetting(row, v)
}

// withSetting fits a command to the scope of its setting.
func withSetting(row *setting.Row, v verb) verb {
	v.setting = row
	switch each := v.each; {
	case v.ofVolume:
		v.res, v.args = oneRes, strings.TrimSpace("RES[.NAME] "+v.args)
	case row.Scope.NamesResource():
		v.res, v.args = oneRes, strings.TrimSpace("RES "+v.args)
	case each != nil:
		v.each, v.run = nil, func(ctx context.Context, s *session, args []string) error { return each(ctx, &job{s, args}) }
	}
	return v
}

// store writes or deletes the main link of a setting.
func (j *job) store(row *setting.Row, t setting.Text) error {
	path := row.Path(schema.Names{Res: j.Res, Host: j.Host, Key: t.Key})
	switch {
	case t.Stored != "":
		return j.Apply([]change.Op{change.Set(path, t.Stored)})
	case rules.Has(j.Tree, path):
		return j.Apply([]change.Op{change.Delete(path)})
	}
	j.Detail("%s is not set", path)
	return nil
}

// inForce returns the value of a setting, or what marsd uses instead of a broken one; false if that is the default.
func inForce(c *status.Context, path string) (setting.Value, bool) {
	text, exists := c.InForce().Tree.Get(path)
	if !exists {
		return setting.Value{}, false
	}
	return setting.Describe(c.Tree, symlinktree.Entry{Path: path, Value: text})
}

// printSetting prints the value in force of a link, or nothing if it has none.
func (s *session) printSetting(row *setting.Row, path string) error {
	if v, set := inForce(s.Status(), path); set {
		s.print("%s\n", v.Stored)
	} else if row.Default != setting.Unset {
		s.print("%s\n", row.Default)
	}
	return nil
}
