package systemd

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/internal/format/input"
)

// Activation is the time from the begin of the last start of a unit to its end, as uptimes.
type Activation struct{ Begin, End time.Duration }

// Activation returns when a unit was last started. The result is zero if it never was.
func (e *Engine) Activation(ctx context.Context, unit string) (Activation, error) {
	const begin, end = "InactiveExitTimestampMonotonic", "ActiveEnterTimestampMonotonic"
	values, err := e.properties(ctx, []string{unit}, begin, end)
	uptime := func(name string) time.Duration {
		microseconds, _ := strconv.ParseInt(strings.Join(values[name], ""), 10, 64)
		return time.Duration(microseconds) * time.Microsecond
	}
	return Activation{uptime(begin), uptime(end)}, err
}

// StoppedWith returns some units, and all others that systemd stops together with them.
func (e *Engine) StoppedWith(ctx context.Context, units []string) ([]string, error) {
	names := []string{"Id", "RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo"}
	all := slices.Clone(units)
	for asked := 0; asked < len(all); {
		values, err := e.properties(ctx, all[asked:], names...)
		if err != nil {
			return nil, err
		}
		asked = len(all)
		for _, name := range names {
			for _, unit := range values[name] {
				if !slices.Contains(all, unit) {
					all = append(all, unit)
				}
			}
		}
	}
	return all, nil
}

// StopsWhenUnneeded reports whether systemd stops one of some units as soon as no other unit needs it. It returns true
// if systemd does not answer.
func (e *Engine) StopsWhenUnneeded(ctx context.Context, units []string) bool {
	if len(units) == 0 {
		return false
	}
	const name = "StopWhenUnneeded"
	values, err := e.properties(ctx, units, name)
	return err != nil || slices.Contains(values[name], "yes")
}

var stopCommand = input.Pattern(`(?m)^\s*ExecStop(Post)?\s*=[ \t]*\S`)

// HasLocalStopCommand reports whether one of some units has a stop command in a file that is not from a package.
func (e *Engine) HasLocalStopCommand(ctx context.Context, units []string) (bool, error) {
	const fragment, dropIns = "FragmentPath", "DropInPaths"
	values, err := e.properties(ctx, units, fragment, dropIns)
	if err != nil {
		return false, err
	}
	for _, path := range slices.Concat(values[fragment], values[dropIns]) {
		if strings.HasPrefix(strings.TrimPrefix(path, "/usr"), "/lib/") {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return false, err
		}
		if stopCommand().Match(text) {
			return true, nil
		}
	}
	return false, nil
}

// properties returns the words of some properties, for all units together.
func (e *Engine) properties(ctx context.Context, units []string, names ...string) (map[string][]string, error) {
	args := append([]string{"show", "--property=" + strings.Join(names, ","), "--"}, units...)
	out, err := Output(ctx, e.cfg.Systemctl, args...)
	if err != nil {
		return nil, err
	}
	values := make(map[string][]string)
	for line := range strings.Lines(out) {
		name, text, _ := strings.Cut(line, "=")
		for word := range strings.FieldsSeq(text) {
			if unquoted, err := strconv.Unquote(word); err == nil { // systemctl quotes a name with a backslash
				word = unquoted
			}
			values[name] = append(values[name], word)
		}
	}
	return values, nil
}
