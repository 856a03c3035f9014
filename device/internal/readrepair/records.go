package readrepair

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"mars/device/internal/disk"
	"mars/internal/format/blockquery"
	"mars/internal/format/lineage"
	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// IntactRecord returns an intact copy, from another member, of a record that is damaged in the log of this node, and
// repairs the log. It is logio.Logs.Spare.
func (r *Reader) IntactRecord(ctx context.Context, at logfile.Position) (record []byte, err error) {
	if r == nil {
		return nil, errNoReplicas
	}
	ctx, cancel := context.WithTimeout(ctx, r.gracePeriod())
	defer cancel()
	select {
	case r.readingLog <- struct{}{}:
		defer func() { <-r.readingLog }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	blocks := extent.Range{Off: at.Offset &^ (disk.BlockSize - 1), Len: logrecord.MaxTotal + 2*disk.BlockSize}
	err = r.cfg.Replicas.ReadLog(ctx, at.Log, blocks, func(c blockquery.LogCopy) error {
		rest := c.Data[min(at.Offset-blocks.Off, int64(len(c.Data))):]
		if !r.isSameLog(lineage.ParseFirst(at.Log, c.Start).ID, at, rest) {
			return fmt.Errorf("its %s is another log of that name", at.Log)
		}
		rec, err := logrecord.DecodeOne(rest, at, r.logs.Mode)
		if err != nil {
			return err
		}
		record = rest[:rec.Total]
		if err := r.repairLog(at.Log, extent.Between(at.Offset, rec.End()), c.Data, blocks.Off); err != nil {
			r.rep.Log.Warn("cannot rewrite a damaged record; its next read tries it again", "position", at.String(), "error", err)
		}
		return nil
	})
	if err == nil {
		r.rep.Log.Error("a damaged record of the log was read from a replica; check the memory, and the disk of the logs", "position", at.String())
	}
	return record, err
}

// isSameLog reports whether a log with an identity, and with some records from a position on, is the log of this node.
// If damage hides the identity of the local log, an equal record header decides, because it has a time and a checksum.
func (r *Reader) isSameLog(id lineage.ID, at logfile.Position, records []byte) bool {
	own := r.lineageOf(at.Log).ID
	if own != 0 || id == 0 {
		return own == id
	}
	header := make([]byte, logrecord.HeaderSize)
	for {
		n, _ := r.logs.Chain.ReadAt(at.Log, header, at.Offset) // a short read shows the error
		if n == len(header) && bytes.HasPrefix(records, header) {
			return true
		}
		rec, err := logrecord.DecodeOne(records, at, r.logs.Mode)
		if err != nil {
			return false
		}
		records = records[rec.Total:]
		at.Offset = rec.End()
	}
}

// repairLog overwrites a record with the intact copy in sound, which begins at the block at off. It replaces all of
// each block that cannot be read; the other records in such a block have their own checksums.
func (r *Reader) repairLog(log logfile.Name, record extent.Range, sound []byte, off int64) error {
	chain := r.logs.Chain
	size, err := chain.Size(log)
	if err != nil {
		return err
	}
	shared := extent.Between(off, min(size, off+int64(len(sound))))
	for part := range (extent.Ranges{shared}).Pieces(disk.BlockSize) {
		n, _ := chain.ReadAt(log, make([]byte, part.Len), part.Off) // a short read shows the error
		if int64(n) == part.Len {
			part = extent.Between(max(part.Off, record.Off), min(part.End(), record.End()))
		}
		if part.Len > 0 {
			err = errors.Join(err, chain.Mend(log, sound[part.Off-off:][:part.Len], part.Off))
		}
	}
	if err == nil {
		r.rep.Counters.RepairedBytes.Add(record.Len)
	}
	return err
}
