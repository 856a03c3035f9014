package cli

import (
	"encoding/json"
	"strings"
	"sync"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
)

// resultDocument is the output with --json of each command that prints no document of its own.
type resultDocument struct {
	jsonHead
	Losses      []lossReport           `json:"losses,omitempty"`
	Errors      []errorReport          `json:"errors"`
	Messages    []string               `json:"messages"` // the lines of the standard output without --json
	Changed     bool                   `json:"changed"`
	DryRun      bool                   `json:"dry_run,omitempty"`
	Results     []*resourceResult      `json:"results,omitempty"`
	CommandExit *int                   `json:"command_exit_code,omitempty"`
	Failover    []failoverReport       `json:"failover,omitempty"`
	Roles       []roleReport           `json:"roles,omitempty"`
	Snapshot    *status.SnapshotReport `json:"snapshot,omitempty"`
	Rewind      *rewindReport          `json:"rewind,omitempty"`
	Verify      []verifyReport         `json:"verify,omitempty"`
	Log         *logReport             `json:"log,omitempty"`
	Differences []differenceReport     `json:"differences,omitempty"`
	UnmetWishes []status.WishReport    `json:"unmet_wishes,omitempty"`
	Opened      []openedReport         `json:"opened,omitempty"`
	Version     *versionReport         `json:"version,omitempty"`

	byResource map[string]*resourceResult // of Results
}

// resultMu guards a jsonOutput, because --parallel runs several resources at once.
var resultMu sync.Mutex

// lossReport is data that no member has after a command.
type lossReport struct {
	Resource string `json:"resource"`
	Text     string `json:"text"`
}

// errorReport is one error in a resultDocument.
type errorReport struct {
	Code     refusal.Code `json:"code"`
	Resource string       `json:"resource"`
	Message  string       `json:"message"`
	Hint     string       `json:"hint"`
}

// resourceResult is the result of a command for one resource, or for none if Resource is empty.
type resourceResult struct {
	Resource string                `json:"resource"`
	OK       bool                  `json:"ok"`
	Changed  bool                  `json:"changed,omitempty"`
	Value    *string               `json:"value,omitempty"`
	Position string                `json:"position,omitempty"`
	Size     int64                 `json:"size_bytes,omitempty"`
	Primary  *string               `json:"designated_primary,omitempty"`
	Device   *string               `json:"device,omitempty"`
	Socket   *string               `json:"nbd_socket,omitempty"`
	Volumes  []status.VolumeReport `json:"volumes,omitempty"`

	document json.RawMessage // the JSON that the command has printed for it
}

// of returns the result for a resource, and adds it if there is none.
func (d *resultDocument) of(res string) *resourceResult {
	if d.byResource[res] == nil {
		d.byResource[res] = &resourceResult{Resource: res}
		d.Results = append(d.Results, d.byResource[res])
	}
	return d.byResource[res]
}

// record lets add change the document. It does nothing without --json.
func (s *session) record(add func(*resultDocument)) {
	if s.result != nil {
		resultMu.Lock()
		defer resultMu.Unlock()
		add(&s.result.resultDocument)
	}
}

// recorded runs a command, and records its result for the resource of the session: the text of a command that prints a
// value, or the state after a change.
func (s *session) recorded(v *verb, run func() error) error {
	printsValue := v.readOnly && !v.json
	if s.result == nil || (s.Res == "" && !printsValue) {
		return s.withEffects(v, run)
	}
	var text strings.Builder
	if printsValue {
		out := s.out
		s.out = newLineWriter(&text)
		defer func() {
			s.out = out
			if text.Len() > 0 {
				out.write(text.String())
			}
		}()
	}
	err := s.withEffects(v, run)
	s.record(func(d *resultDocument) {
		r := d.of(string(s.Res))
		value := strings.TrimSuffix(text.String(), "\n")
		r.OK = err == nil
		if r.OK && printsValue {
			r.Value = &value
		}
	})
	if err == nil && v.changes() {
		s.recordState(string(s.Res))
	}
	return err
}

// recordState records the size, the primary and the devices of a resource that the command has made or changed.
func (s *session) recordState(res string) {
	if s.result == nil || s.DryRun || !rules.Exists(s.Tree, res) {
		return
	}
	c := s.For(res).Status()
	state := c.Report(s.Host)
	s.record(func(d *resultDocument) {
		r := d.of(res)
		r.OK = true
		r.Size = c.Size()
		r.Primary = state.DesignatedPrimary
		r.Volumes = state.Volumes
		if state.Device.Present {
			r.Device, r.Socket = state.Device.Block, state.Device.Socket
		}
	})
}
