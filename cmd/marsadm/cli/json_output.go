package cli

import (
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"

	"mars/cluster/model/refusal"
	"mars/cluster/status"
)

// Values of verb.bare.
const (
	childKeepsOutput = "COMMAND keeps the output also with --json."
	staysText        = "It prints text also with --json."
)

// jsonOutput is the standard output with --json. It holds text back, and prints one document when the command has ended.
type jsonOutput struct {
	resultDocument
	stream *lineWriter
	held   strings.Builder

	streams bool // the first text replaces the document
	toChild bool // a program that the command runs gets the output
	several bool // the documents of the resources form a list
	bare    bool // text passes
	settled bool // no document follows any more
}

// newJSONOutput returns nil unless a command line has --json.
func newJSONOutput(args []string, stream *lineWriter) *jsonOutput {
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	if !slices.Contains(args, "--json") {
		return nil
	}
	return &jsonOutput{stream: stream, resultDocument: resultDocument{Errors: []errorReport{}, Messages: []string{},
		byResource: map[string]*resourceResult{}}}
}

// capture makes o the output of a session.
func (o *jsonOutput) capture(s *session, v *verb) {
	s.result = o
	s.out = newLineWriter(o).onTerminal(o.stream.terminal)
	o.DryRun = s.DryRun && (v.changes() || v.writesFiles)
	o.toChild = v.bare != ""
	watches := v.readOnly && s.opt.watch > 0
	o.streams = (v.noTree && o.toChild) || watches
}

func (o *jsonOutput) Write(p []byte) (int, error) {
	resultMu.Lock()
	defer resultMu.Unlock()
	if !o.bare && !o.streams {
		return o.held.Write(p)
	}
	o.settled = true
	return o.stream.Write(p)
}

// printBare makes the text of the command its output, also with --json. It returns the standard output of the process.
func (s *session) printBare() io.Writer {
	o := s.result
	if o == nil {
		return s.out.w
	}
	resultMu.Lock()
	defer resultMu.Unlock()
	if !o.bare && o.held.Len() > 0 {
		o.stream.writeRaw(o.held.String())
	}
	o.bare, o.settled = true, true
	return o.stream.w
}

// childOutput returns the standard output for a program that the command runs.
func (s *session) childOutput() io.Writer {
	if s.result != nil && !s.result.toChild {
		return s.err.w
	}
	return s.printBare()
}

// dialogue returns the stream for text that a person has to see while the command runs.
func (s *session) dialogue() *lineWriter {
	if s.result != nil {
		return s.err
	}
	return s.out
}

// printJSON makes doc the document of the command, or of its resource. While watching it passes doc to update, as one line.
func (s *session) printJSON(update func(string), doc any) error {
	data, err := json.Marshal(doc)
	switch {
	case err != nil:
	case s.opt.watch > 0:
		update(string(data) + "\n")
	default:
		s.record(func(d *resultDocument) { d.of(string(s.Res)).document = data })
	}
	return err
}

// finish prints the document of a command that has ended with err, and returns err. Only its first call prints.
func (o *jsonOutput) finish(head jsonHead, err error) error {
	if o.settled || (o.streams && err == nil) {
		return err
	}
	o.settled = true
	o.jsonHead = head
	for line := range strings.Lines(o.held.String()) {
		o.Messages = append(o.Messages, strings.TrimSuffix(line, "\n"))
	}
	if _, verdict := errors.AsType[checkExit](err); err != nil && !verdict {
		for _, e := range refusal.Split(err) {
			o.Errors = append(o.Errors, errorReport{refusal.CodeOf(e), refusal.ResourceOf(e), messageOf(e), refusal.Hint(e)})
		}
	}
	data, jsonErr := json.MarshalIndent(o.document(), "", "  ")
	if jsonErr != nil {
		return errors.Join(err, jsonErr)
	}
	o.stream.write(string(data) + "\n")
	return err
}

// document returns the document that the command has printed, with the errors added; else the resultDocument.
func (o *jsonOutput) document() extendedObject {
	own := []json.RawMessage{}
	for _, r := range o.Results {
		if r.document != nil {
			own = append(own, r.document)
		}
	}
	doc := extendedObject{o.resultDocument, map[string]any{}}
	switch {
	case len(own) == 1:
		doc.object = own[0]
		if len(o.Errors) > 0 {
			doc.keys["errors"] = o.Errors
		}
	case o.Command == "check":
		doc.keys["status"], doc.keys["exit_code"] = "UNKNOWN", int(status.Undecided)
	}
	if o.several {
		doc.keys["resources"] = own
	}
	return doc
}

// extendedObject is a JSON object that is not empty, with further keys after its own.
type extendedObject struct {
	object any
	keys   map[string]any
}

func (e extendedObject) MarshalJSON() ([]byte, error) {
	object, err := json.Marshal(e.object)
	if err != nil || len(e.keys) == 0 {
		return object, err
	}
	keys, err := json.Marshal(e.keys)
	if err != nil {
		return nil, err
	}
	return slices.Concat(object[:len(object)-1], []byte(","), keys[1:]), nil
}
