package cli

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	spelled "mars/internal/testkit/spellings"
)

// checkOption runs a table through an option. The value stands for the % in form.
func checkOption[T comparable](t *testing.T, table spelled.Table[T], form string, field func(valueSource) T) {
	table.Check(t, form, func(text string) (v T, err error) {
		o := optionValues{}
		name, value, _ := strings.Cut(strings.Replace(form, "%", text, 1), "=")
		if err = o.set(findOption(name), value); err == nil {
			v = field(o)
		}
		return v, err
	})
}

func TestSpellingsOfOptions(t *testing.T) {
	for form, field := range map[string]func(valueSource) time.Duration{
		"timeout=%":           optTimeout.of,
		"window=%":            optWindow.of,
		"stuck-seconds=%":     optStuck.of,
		"keep-backup-hours=%": optKeepBackups.of,
		"max-pause=%":         optMaxPause.of,
		"max-loss=%":          optMaxLoss.of,
		"watch=%":             optWatch.of,
		"autoclean=%":         optAutoclean.of,
		"lock=%":              optLock.of,
		"interval=%":          optInterval.of,
		"check-lag=0:%":       func(o valueSource) time.Duration { return time.Duration(optCheckLag.of(o).Crit) * time.Second },
		"check-silent=0:%":    func(o valueSource) time.Duration { return time.Duration(optCheckSilent.of(o).Crit) * time.Second },
	} {
		checkOption(t, spelled.Spans, form, field)
	}
	checkOption(t, spelled.Sizes, "threshold=%", optThreshold.of)
	checkOption(t, spelled.Sizes, "thresh-logsize=%", optBigLog.of)
	checkOption(t, spelled.Sizes, "check-rest=0:%", func(o valueSource) int64 { return int64(optCheckRest.of(o).Crit) })
	checkOption(t, spelled.Sizes, "check-free=%:0", func(o valueSource) int64 { return int64(optCheckFree.of(o).Warn) })
	checkOption(t, spelled.Counts, "daily=%", optDaily.of)
	checkOption(t, spelled.Counts, "copies=%", optCopies.of)
	checkOption(t, spelled.Counts, "parallel=%", optParallel.of)
	checkOption(t, spelled.Counts, "thresh-logfiles=%", optManyLogs.of)
}

// runWith runs a command in which text stands for %. It returns a usage error, and ignores others.
func (r *rig) runWith(form, text string) (result, error) {
	args := strings.Fields(form)
	for i := range args {
		args[i] = strings.Replace(args[i], "%", text, 1)
	}
	got := r.run(args...)
	if got.code == ExitUsage {
		return got, errors.New(got.err)
	}
	return got, nil
}

// checkSetter runs a table through a command set-NAME. stored reads the end of what the command get prints.
func checkSetter[T comparable](r *rig, table spelled.Table[T], form, get string, stored func(string) (T, error)) {
	table.Check(r.t, form, func(text string) (v T, err error) {
		if got, _ := r.runWith(form, text); got.code != 0 {
			return v, errors.New(got.err)
		}
		out := strings.TrimSpace(r.run(strings.Fields(get)...).out)
		return stored(out[strings.LastIndexAny(out, " :")+1:])
	})
}

// checkCommands runs a table through commands that may refuse a value for their own reasons: all its spellings end alike.
func checkCommands[T comparable](r *rig, table spelled.Table[T], forms ...string) {
	for _, form := range forms {
		form += " --dry-run"
		for _, texts := range table.Accepted {
			want, _ := r.runWith(form, texts[0])
			for _, text := range texts[1:] {
				if got, _ := r.runWith(form, text); got.code != want.code {
					r.t.Errorf("%s: %q gives %+v, but %q gives %+v", form, text, got, texts[0], want)
				}
			}
		}
		table.CheckRefused(r.t, form, func(text string) error { _, err := r.runWith(form, text); return err })
	}
}

func TestSpellingsOfCommands(t *testing.T) {
	t.Parallel()
	r := newRig(t, "hosta")
	r.use("pair")
	r.startDaemon("")
	r.env.Person = true
	inSeconds := func(s string) (time.Duration, error) { return time.ParseDuration(s + "s") }
	inBytes := func(s string) (int64, error) { return strconv.ParseInt(s, 10, 64) }
	inKiB := func(s string) (int64, error) { n, err := inBytes(s); return n << 10, err }
	asText := func(s string) (string, error) { return s, nil }
	checkSetter(r, spelled.Spans, "set-replay-delay r0 %", "get-replay-delay r0", inSeconds)
	checkSetter(r, spelled.Spans, "set-verify-interval r0 %", "get-verify-interval r0", inSeconds)
	checkSetter(r, spelled.Spans, "set-check-limits r0 Lag=0:%", "get-check-limits r0", inSeconds)
	checkSetter(r, spelled.Sizes, "set-check-limits r0 rest=0:%", "get-check-limits r0", inBytes)
	checkSetter(r, spelled.Sizes, "set-traffic-limit Log %", "get-traffic-limit", inKiB)
	checkSetter(r, spelled.Counts, "set-emergency-limit r0 %", "get-emergency-limit r0", strconv.Atoi)
	checkSetter(r, spelled.Counts, "set-global-sync-limit-value %", "get-global-sync-limit-value", strconv.Atoi)
	checkSetter(r, spelled.Lists, "set-connect-pref-list r0 %", "get-connect-pref-list r0", asText)

	checkCommands(r, spelled.Spans, "set-retention r0 %", "set-copies r0 2 --replace-after=%", "invite hostx --valid=%",
		"set-archive r0 $DIR/archive %", "archive prune $DIR/archive %")
	checkCommands(r, spelled.Sizes, "set-retention r0 1h --max-size=%", "create-resource new --size=%", "resize r0 %")
	checkCommands(r, spelled.Counts, "set-sync-mode r0 sync %", "set-copies r0 %")
	checkCommands(r, spelled.Lists, "create-resource new --size=8M --on=%")
	checkCommands(r, spelled.PointsInTime, "snapshot r0 s --at=%", "rewind r0 --to=%")
}

// Views and getters show what marsd uses instead of a broken link, and why still shows the link.
func TestValueInForce(t *testing.T) {
	r := newRig(t, "hostb")
	r.use("pair")
	r.put(`resource-r0/todo-hostb/allow-replay -> yes
resource-r0/todo-hostb/replay-delay -> soon
resource-r0/actual-hostb/msg-err-broken-link -> $NOW-9 $NOW-9 broken links are ignored
resource-r0/actual-hostb/reason-err-broken-link -> $NOW-9 $NOW-9 broken-links ` +
		`resource-r0/todo-hostb/allow-replay="1" resource-r0/todo-hostb/replay-delay="" resource-r0/todo-hostb/connect="0"`)
	for command, want := range map[string]string{
		"view-todo-replay": "1", "view-replstate": "Replaying", "get-replay-delay": "0", "view-todo-fetch": "1",
	} {
		if got := r.run(command, "r0"); strings.TrimSpace(got.out) != want {
			t.Errorf("%s gives %+v, want %s", command, got, want)
		}
	}
	if out := r.run("why", "r0").out; !strings.Contains(out, "allow-replay = yes") || strings.Contains(out, "paused") {
		t.Errorf("why says:\n%s", out)
	}
	if out := r.run("status").out; !strings.Contains(out, "broken link") || strings.Contains(out, "paused") {
		t.Errorf("status says:\n%s", out)
	}
	r.put("resource-r0/todo-hostb/allow-replay -> 1\nresource-r0/todo-hostb/replay-delay -> 10m")
	if got := r.run("get-replay-delay", "r0").out; got != "10\n" {
		t.Errorf("the valid link 10m gives %q, want its number", got)
	}
}

// The Pacemaker agent checks its parameter max_loss with this command line.
func TestVersionChecksMaxLoss(t *testing.T) {
	r := newRig(t, "hosta")
	for text, want := range map[string]int{"0": ExitDone, "10s": ExitDone, "ten": ExitUsage} {
		if got := r.run("--max-loss="+text, "version"); got.code != want {
			t.Errorf("%s gives %+v, want exit code %d", text, got, want)
		}
	}
}
