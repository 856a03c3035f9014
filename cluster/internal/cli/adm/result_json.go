package adm

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/status"
)

// resultDocument is the output with --json of a command that fails, and of failover, snapshot, rewind and verify.
type resultDocument struct {
	jsonHead
	Losses   []lossReport           `json:"losses,omitempty"`
	Errors   []errorReport          `json:"errors"`
	Messages []string               `json:"messages"` // the lines of the standard output without --json
	Failover []failoverReport       `json:"failover,omitempty"`
	Snapshot *status.SnapshotReport `json:"snapshot,omitempty"`
	Rewind   *rewindReport          `json:"rewind,omitempty"`
	Verify   []verifyReport         `json:"verify,omitempty"`
}

// resultMu guards the lists of a resultDocument, because --parallel runs several resources at once.
var resultMu sync.Mutex

// lossReport is data that no member has after a command.
type lossReport struct {
	Resource string `json:"resource"`
	Text     string `json:"text"`
}

// destructive has the commands whose dry run prints a resultDocument, so that a program can ask for the losses.
var destructive = []string{"move", "evacuate", "invalidate", "leave-resource", "delete-resource"}

// errorReport is one error in a resultDocument.
type errorReport struct {
	Code     refusal.Code `json:"code"`
	Resource string       `json:"resource"`
	Message  string       `json:"message"`
	Hint     string       `json:"hint"`
}

// startJSON is start with --json. It holds the output back until the result is known, so that a program gets one
// document with the codes of the errors. Commands that print or ask while they run are left alone.
func (s *session) startJSON(v *verb, start func() error) error {
	always := v.changes() && v.json || s.DryRun && slices.Contains(destructive, v.name)
	if !s.opt.json || v.noTree || v.unlimited && v.changes() && (!always || s.opt.afterDashes > 0) ||
		v.name == "check" || s.opt.watch > 0 || s.opt.singlestep {
		return start()
	}
	var text strings.Builder
	out := s.out
	s.out, s.result = newLineWriter(&text).onTerminal(out.terminal), &resultDocument{Errors: []errorReport{}, Messages: []string{}}
	err := start()
	s.out = out
	var exit commandExit
	ownDocument := !v.changes() && text.Len() > 0
	if ownDocument || errors.As(err, &exit) || err == nil && !always {
		out.writeRaw(text.String())
		return err
	}
	s.result.jsonHead = s.jsonHead()
	for line := range strings.Lines(text.String()) {
		s.result.Messages = append(s.result.Messages, strings.TrimSuffix(line, "\n"))
	}
	if err != nil {
		for _, e := range refusal.Split(err) {
			s.result.Errors = append(s.result.Errors, errorReport{refusal.CodeOf(e), refusal.ResourceOf(e), e.Error(), refusal.Hint(e)})
		}
	}
	if jsonErr := s.printJSON(out.write, s.result); err == nil {
		return jsonErr
	}
	return err
}
