package job

import (
	"fmt"
	"strings"

	"mars/internal/format/logrecord"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
)

// Filled is the result of the job Fill, which copies a snapshot or a restored backup into a new resource. In JSON it is
// a text: the bad blocks as OFFSET+LENGTH, and then the position.
type Filled struct {
	End       logrecord.Position // the log position after the last copied write
	BadBlocks extent.Ranges      // of the clone; no member could read them in the source
}

// MarshalText implements encoding.TextMarshaler.
func (f Filled) MarshalText() ([]byte, error) {
	text := f.End.String()
	if len(f.BadBlocks) > 0 {
		text = fmt.Sprintf("%v %s", schema.Spans(f.BadBlocks), text)
	}
	return []byte(text), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (f *Filled) UnmarshalText(text []byte) (err error) {
	words := strings.Split(string(text), " ")
	last := len(words) - 1
	for _, word := range words[:last] {
		var r extent.Range
		if _, err := fmt.Sscanf(word, "%d+%d", &r.Off, &r.Len); err != nil {
			return fmt.Errorf("lost range %q: %w", word, err)
		}
		f.BadBlocks.Add(r)
	}
	f.End, err = logrecord.ParsePosition(words[last])
	return err
}
