package systemd

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"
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
