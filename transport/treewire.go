package transport

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// Limits of the tree exchange.
const (
	maxPath  = 1024
	maxValue = 4096 // bytes of a symlink's text
	maxDepth = 16
	// maxLine is the maximum of bytes in one line of a tree reply, and so of the memory that it needs. A sender ends a
	// line at targetLine; one entry is far smaller than the difference.
	maxLine    = 1 << 20
	targetLine = 256 << 10
	// maxDirs is the maximum of directories in one TreeDirs request.
	maxDirs = 16384
)

// treeLine is one line of a tree reply (JSON, one object a line).
type treeLine struct {
	// Type is "entries", "resync", "heartbeat", "end" or "error".
	Type    string      `json:"type"`
	Epoch   uint64      `json:"epoch,omitempty,string"`
	Seq     uint64      `json:"seq,omitempty,string"`
	Entries []wireEntry `json:"entries,omitempty"`
	Proofs  []*Proof    `json:"proofs,omitempty"`
	wireError
}

const (
	lineEntries   = "entries"
	lineResync    = "resync"
	lineHeartbeat = "heartbeat"
	lineEnd       = "end"
	lineError     = "error"
)

// wireEntry is a TreeEntry in JSON. Text that is not valid UTF-8 is in the base64 fields.
type wireEntry struct {
	Path    string `json:"path,omitempty"`
	Path64  []byte `json:"path64,omitempty"`
	Value   string `json:"value,omitempty"`
	Value64 []byte `json:"value64,omitempty"`
	Stamp   int64  `json:"stamp,string"`
	Proof   int    `json:"proof,omitempty"` // the number of its signature in the tree line, from 1 on
}

func toWire(e TreeEntry) wireEntry {
	w := wireEntry{Stamp: e.Stamp}
	if utf8.ValidString(e.Path) {
		w.Path = e.Path
	} else {
		w.Path64 = []byte(e.Path)
	}
	if utf8.ValidString(e.Value) {
		w.Value = e.Value
	} else {
		w.Value64 = []byte(e.Value)
	}
	return w
}

func (w wireEntry) entry() (TreeEntry, error) {
	e := TreeEntry{Path: w.Path, Value: w.Value, Stamp: w.Stamp}
	if len(w.Path64) > 0 {
		e.Path = string(w.Path64)
	}
	if len(w.Value64) > 0 {
		e.Value = string(w.Value64)
	}
	return e, checkEntry(e)
}

// checkEntry returns an error for an entry that can never be a link of a tree. It does not check the meaning of the
// link.
func checkEntry(e TreeEntry) error {
	if err := checkPath(e.Path); err != nil {
		return err
	}
	switch {
	case e.Value == "" || len(e.Value) > maxValue:
		return fmt.Errorf("%w: link %q has a value of %d bytes, want 1 to %d", ErrRefused, e.Path, len(e.Value), maxValue)
	case strings.IndexByte(e.Value, 0) >= 0:
		return fmt.Errorf("%w: link %q has a value with a NUL byte", ErrRefused, e.Path)
	case e.Stamp < 0:
		return fmt.Errorf("%w: link %q has the negative stamp %d", ErrRefused, e.Path, e.Stamp)
	}
	return nil
}

func checkPath(path string) error {
	if path == "" || len(path) > maxPath {
		return fmt.Errorf("%w: link path of %d bytes, want 1 to %d", ErrRefused, len(path), maxPath)
	}
	depth := 0
	for part := range strings.SplitSeq(path, "/") {
		depth++
		if depth > maxDepth {
			return fmt.Errorf("%w: link path %q is deeper than %d", ErrRefused, path, maxDepth)
		}
		if part == "" || part == "." || part == ".." || len(part) > 255 {
			return fmt.Errorf("%w: link path %q has the part %q", ErrRefused, path, part)
		}
	}
	for i := range len(path) {
		if c := path[i]; c < ' ' || c == 0x7f {
			return fmt.Errorf("%w: link path %q has a control character", ErrRefused, path)
		}
	}
	return nil
}

// checkDir returns an error for a path that can never be a directory of a tree; "" is the root.
func checkDir(dir string) error {
	if dir == "" {
		return nil
	}
	return checkPath(dir)
}

// treeLines splits entries into lines of limited size. All lines but the last have the old position of the receiver. So
// if the receiver gets only some of them, it requests all again; merging an entry twice changes nothing.
func treeLines(entries []TreeEntry, oldEpoch, oldSeq, epoch, seq uint64) []treeLine {
	var out []treeLine
	for {
		line := treeLine{Type: lineEntries, Epoch: oldEpoch, Seq: oldSeq}
		for size := 0; len(entries) > 0 && size < targetLine; entries = entries[1:] {
			size += line.add(entries[0])
		}
		if len(entries) == 0 {
			line.Epoch, line.Seq = epoch, seq
			return append(out, line)
		}
		out = append(out, line)
	}
}

// add adds an entry and its signature. It returns their size in the worst case of JSON escaping, so that no line
// exceeds maxLine.
func (line *treeLine) add(e TreeEntry) (size int) {
	w := toWire(e)
	if e.Proof != nil {
		w.Proof = slices.Index(line.Proofs, e.Proof) + 1
		if w.Proof == 0 {
			line.Proofs = append(line.Proofs, e.Proof)
			w.Proof = len(line.Proofs)
			size = e.Proof.wireSize()
		}
	}
	line.Entries = append(line.Entries, w)
	return size + 112 + 6*min(len(e.Path), maxPath) + 6*min(len(e.Value), maxValue)
}

// lineReader reads lines of a tree reply. It calls refused for each entry that can never be a link; the other entries
// of the line are used.
type lineReader struct {
	br      *bufio.Reader
	refused func(error)
}

func newLineReader(r io.Reader, refused func(error)) *lineReader {
	return &lineReader{br: bufio.NewReaderSize(r, 16<<10), refused: refused}
}

// next returns io.EOF only between lines.
func (lr *lineReader) next() (treeLine, []TreeEntry, error) {
	raw, err := lr.line()
	if err != nil {
		return treeLine{}, nil, err
	}
	var line treeLine
	if err := json.Unmarshal(raw, &line); err != nil {
		return treeLine{}, nil, fmt.Errorf("%w: tree line: %v", errCorrupt, err)
	}
	switch line.Type {
	case lineEntries, lineResync, lineHeartbeat, lineEnd, lineError:
	default:
		return treeLine{}, nil, fmt.Errorf("%w: tree line of unknown type %q", errCorrupt, line.Type)
	}
	entries := make([]TreeEntry, 0, len(line.Entries))
	for _, w := range line.Entries {
		e, err := w.entry()
		if err != nil {
			lr.refused(err)
			continue
		}
		if w.Proof > 0 && w.Proof <= len(line.Proofs) && line.Proofs[w.Proof-1].wellFormed() {
			e.Proof = line.Proofs[w.Proof-1]
		}
		entries = append(entries, e)
	}
	return line, entries, nil
}

func (lr *lineReader) line() ([]byte, error) {
	var long []byte
	for {
		part, err := lr.br.ReadSlice('\n')
		switch {
		case err == nil && long == nil:
			return part, nil
		case err == nil:
			return append(long, part...), nil
		case errors.Is(err, bufio.ErrBufferFull):
			long = append(long, part...)
			if len(long) > maxLine {
				return nil, fmt.Errorf("%w: tree line longer than %d bytes", errCorrupt, maxLine)
			}
		case err == io.EOF && len(long)+len(part) == 0:
			return nil, io.EOF
		default:
			return nil, truncated(err, "in a tree line")
		}
	}
}

// encodeLine appends one line to buf.
func encodeLine(buf *bytes.Buffer, line treeLine) error {
	enc := json.NewEncoder(buf)
	enc.SetEscapeHTML(false)
	return enc.Encode(line)
}
