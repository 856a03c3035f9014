package cli

import (
	"bufio"
	"context"
	"io"
	"strings"
	"sync"

	"mars/cluster/command/control"
	"mars/cluster/model/refusal"
)

// A session is the observer of its operations: it prints their messages and shows their progress.

// Notify prints a message of an operation.
func (s *session) Notify(from *control.Session, kind control.Kind, text string) {
	s.record(func(d *resultDocument) {
		switch kind {
		case control.Loss, control.AvoidedLoss:
			d.Losses = append(d.Losses, lossReport{string(from.Res), text})
		case control.Position:
			r := d.of(string(from.Res))
			r.OK, r.Position = true, text
		}
	})
	verbose := s.opt.verbose > 0
	showsSteps := verbose || s.Script // scripts read the links of a dry run
	switch {
	case kind == control.Warning, kind == control.Loss:
		s.err.write("WARNING: " + text + "\n")
	case kind == control.Detail && verbose:
		s.err.write(text + "\n")
	case kind == control.Planned, kind == control.PlannedStep && showsSteps:
		s.print("DRY_RUN: %s\n", text)
	case kind == control.Requesting && s.DryRun:
		from.Plan("would %s", text)
	case kind == control.Changing && s.DryRun && showsSteps:
		s.print("DRY_RUN: would %s\n", text)
	case kind == control.Info, (kind == control.Changing || kind == control.Requesting) && verbose:
		s.print("%s\n", text)
	}
}

// Wait shows the progress of a wait.
func (s *session) Wait(waiting *control.Session, what string) (update func(missing string), done func()) {
	p := s.job(string(waiting.Res), nil).newProgress(what, waiting.Measure)
	return p.update, p.done
}

// Confirm shows a batch and waits until the administrator confirms it (--singlestep).
func (s *session) Confirm(changes []string) error {
	if !s.opt.singlestep {
		return nil
	}
	questionMu.Lock()
	defer questionMu.Unlock()
	out := s.dialogue()
	for _, text := range changes {
		out.write("next: " + text + "\n")
	}
	out.write("Enter to go on, Ctrl-C to stop: ")
	for one := make([]byte, 1); one[0] != '\n'; {
		if _, err := io.ReadFull(s.env.Stdin, one); err != nil {
			out.write("\n")
			return refusal.New("what was confirmed before has been done",
				"stopped by --singlestep: no consent for the next batch of %d", len(changes))
		}
	}
	return nil
}

// questionMu allows one question at a time, because --parallel runs several resources at once.
var questionMu sync.Mutex

// ask asks a question on the terminal, and reports whether the answer is yes.
func (s *session) ask(ctx context.Context, question string) bool {
	questionMu.Lock()
	defer questionMu.Unlock()
	s.err.write(question + " [y/N] ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(s.env.Stdin).ReadString('\n') // the end of the input means no
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case word := <-answer:
		return word == "y" || word == "yes"
	case <-ctx.Done():
		return false
	}
}
