package lineage

import (
	"bytes"
	"context"
	"time"

	"mars/internal/format/logrecord"
)

// MaxEncoded is an upper bound of the length of a lineage record in a log, in bytes.
const MaxEncoded = 1024

// First is what the first record of a logfile tells about the log. It is zero if that record cannot be read.
type First struct {
	Record           // zero: the record is of another kind, or of a later format
	Stamp  time.Time // when it was written. Releases that write no lineage use Lamport time, so that it can be compared with a link
}

func (f First) readable() bool { return !f.Stamp.IsZero() }

// Contradicts reports whether the file is another log than the one that link describes. A file without lineage is
// another log if it is older than the link. A newer one was begun by this release and written by an older one.
func (f First) Contradicts(link Link) bool {
	if f.ID == 0 {
		return f.readable() && f.Stamp.Before(link.Stamp)
	}
	return f.ID.Differs(link.ID)
}

// Logs opens the logfiles of a resource. logfile.Chain implements it.
type Logs interface {
	NewReader(logrecord.Name, logrecord.ReaderOptions) (*logrecord.Reader, error)
}

// ReadFirst reads the first record of a logfile.
func ReadFirst(chain Logs, log logrecord.Name) First {
	reader, err := chain.NewReader(log, logrecord.ReaderOptions{End: -1})
	if err != nil {
		return First{}
	}
	return readFirst(log, reader)
}

// ParseFirst decodes the first record from the first bytes of a log.
func ParseFirst(log logrecord.Name, start []byte) First {
	return readFirst(log, logrecord.NewReader(bytes.NewReader(start), int64(len(start)), log, logrecord.ReaderOptions{End: -1}))
}

func readFirst(log logrecord.Name, reader *logrecord.Reader) First {
	defer reader.Close()
	rec, err := reader.Next(context.Background())
	if err != nil {
		return First{}
	}
	return First{recordIn(log, rec), rec.Stamp}
}

// recordIn returns the lineage in the first record of a log; zero if it has none.
func recordIn(log logrecord.Name, first *logrecord.Record) Record {
	if first.Code != logrecord.CodeLineage {
		return Record{}
	}
	r, _ := parseRecord(log, string(first.Data))
	return r
}
