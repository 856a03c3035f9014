package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/timeline"
	"mars/logfile"
)

var optFrom = textOption(option{name: "from", value: "TIME", nonEmpty: true, strict: true, complete: pointsInTime,
	help: "a point in time at which the command succeeds (the oldest one)"})

func bisectVerb() verb {
	return verb{
		name: "bisect", args: "RES -- COMMAND [ARGS]",
		help: "find the last point in time at which a command succeeds on a snapshot",
		about: "Runs COMMAND on temporary writable snapshots of this host, with the environment of snapshot. The " +
			"exit codes of COMMAND are read as in git bisect run: 0 is good, 125 skips this point in time, 1 to 127 " +
			"is bad, and any other aborts the search. --from and --to limit the search. Exit code 0 means that the " +
			"point in time was found.",
		example: "marsadm bisect r0 -- /usr/local/sbin/check-database",
		bare:    childKeepsOutput,
		options: uses(optFrom, optTo.withHelp("a point in time at which the command fails (now)")),
		res:     oneRes, min: 1, max: -1, single: true, unlimited: true, each: bisect,
	}
}

// Exit codes of the command of bisect, as in git bisect run.
const (
	exitSkip    = 125
	lastBadExit = 127
)

func bisect(ctx context.Context, j *job) error {
	name, err := exec.LookPath(j.args[0])
	if err != nil {
		return refusal.New("", "%v", err)
	}
	line, from, to, err := j.bisectRange(ctx)
	if err != nil {
		return err
	}
	if j.DryRun {
		j.Plan("would run '%s' on snapshots from %s to %s", strings.Join(j.args, " "), j.placeText(from), j.placeText(to))
		return nil
	}
	runs := 0
	found, err := line.Bisect(ctx, from, to, func(at timeline.Place, left int) (timeline.Verdict, error) {
		runs++
		return j.testPlace(ctx, name, at, fmt.Sprintf("run %d, about %d more", runs, left))
	})
	switch {
	case errors.Is(err, timeline.ErrEndsGood):
		return refusal.New("--to names a point in time at which it fails", "the command succeeds at the last "+
			"recovery point, %s", j.placeText(found.Good))
	case errors.Is(err, timeline.ErrNeverGood):
		return refusal.NotFound.New("--from names a point in time at which it succeeds; try it with marsadm snapshot --at",
			"the command has failed at all %d recovery points that were tried", runs)
	case err != nil && !found.Good.At.Log.IsZero():
		j.print("to continue: --from %v --to %v\n", found.Good.At, found.Bad.At)
	}
	if err == nil {
		j.printBoundary(found)
	}
	return err
}

// bisectRange returns the recovery window, and the positions in it that the options name.
func (j *job) bisectRange(ctx context.Context) (line timeline.Timeline, from, to timeline.Place, err error) {
	ctx, cancel := j.deadline(ctx)
	defer cancel()
	if line, err = ops.CurrentTimeline(ctx, j.Session); err != nil {
		return line, from, to, err
	}
	if len(line.Points) == 0 {
		return line, from, to, refusal.NotFound.New(fmt.Sprintf("marsadm why %s", j.Res), "the recovery window is empty")
	}
	from, to = line.Points[0].Start(), line.Points[len(line.Points)-1].End()
	for _, end := range []struct {
		text  string
		place *timeline.Place
	}{{optFrom.of(j), &from}, {optTo.of(j), &to}} {
		if end.text == "" {
			continue
		}
		m, err := ops.LocalPointInTime(j.Session, end.text)
		if err != nil {
			return line, from, to, err
		}
		if *end.place, err = line.Find(ctx, m); err != nil {
			return line, from, to, refusal.NotFound.New(fmt.Sprintf("marsadm timeline %s", j.Res), "%v", err)
		}
	}
	return line, from, to, nil
}

// testPlace runs the command on a snapshot of a place, and prints its verdict after a label.
func (j *job) testPlace(ctx context.Context, name string, at timeline.Place, label string) (timeline.Verdict, error) {
	code := 0
	err := j.useSnapshot(ctx, ops.SnapshotOptions{Writable: true, At: at.At.String()}, func(s status.SnapshotReport) (err error) {
		code, err = j.runCommand(ctx, name, snapshotEnv(s)...)
		return err
	})
	if refusal.CodeOf(err) == refusal.Salvaged { // the search is for damaged data
		j.Warn("%v", err)
		err = nil
	}
	verdict, word := timeline.Bad, "bad"
	switch {
	case err != nil || ctx.Err() != nil:
		return verdict, cmp.Or(err, context.Cause(ctx))
	case code > lastBadExit:
		return verdict, refusal.New("", "the command has aborted the search with exit code %d at %v", code, at.At)
	case code == exitSkip:
		verdict, word = timeline.Skip, "skipped"
	case code == 0:
		verdict, word = timeline.Good, "good"
	}
	j.print("%s: %s is %s\n", label, j.placeText(at), word)
	return verdict, nil
}

func (j *job) placeText(p timeline.Place) string {
	return fmt.Sprintf("%v (%s)", p.At, timeline.ExactText(j.local(p.Time)))
}

// addressText names an address of the resource by its volume and its offset there.
func (j *job) addressText(addr int64) string {
	if l := schema.Layout.Of(j.Res).Get(j.Tree); !l.IsPlain() {
		for p := range l.Pieces(addr, 1) {
			if p.Hole {
				return "an offset of a removed volume"
			}
			return fmt.Sprintf("offset %d of %s", p.Off, volume.DeviceName(j.Res, p.Volume))
		}
	}
	return fmt.Sprint("offset ", addr)
}

func (j *job) printBoundary(b timeline.Boundary) {
	j.print("\nlast good: %s\nfirst bad: %s\n", j.placeText(b.Good), j.placeText(b.Bad))
	switch w := b.Write; {
	case b.Skipped > 0:
		j.print("between them: %s\n", countOf(b.Skipped, "skipped recovery point", "skipped recovery points"))
	case b.Hole != "":
		j.print("between them: a gap in the recovery window (%s)\n", printable(b.Hole.String()))
	case w.Code == logfile.CodeWrite:
		j.print("between them: a write of %d bytes at %s\n", w.Len, j.addressText(w.Off))
	case w.Len > 0:
		j.print("between them: a TRIM or zeroing of %d bytes at %s\n", w.Len, j.addressText(w.Off))
	default:
		j.print("between them: no write, so the command does not always give the same result\n")
	}
	j.print("to open it:   marsadm snapshot %s rescue --writable --at %v\n", j.Res, b.Good.At)
	j.print("to roll back to it, on the primary: marsadm rewind %s --to %v\n", j.Res, b.Good.At)
}
