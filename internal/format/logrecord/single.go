package logrecord

import "hash/crc32"

// DecodeOne checks and decodes the record at the start of b, which is at a position of a log. Its error is a
// *CorruptError.
func DecodeOne(b []byte, at Position, mode Mode) (Record, error) {
	d := decoder{mode: mode}
	rec := Record{Offset: at.Offset}
	if f := d.decode(b, int64(len(b)), &rec); f != nil {
		return rec, &CorruptError{Defect{
			Log: at.Log, Offset: at.Offset, Reason: f.reason, Errno: f.errno, MarsCode: f.mars, RepeatedByte: f.repeated,
		}}
	}
	return rec, nil
}

// beginsWithRecord reports whether b has all of an intact record at its start.
func beginsWithRecord(b []byte, mode Mode) bool {
	_, err := DecodeOne(b, Position{}, mode)
	return err == nil
}

// IsSealedWrite reports whether b is exactly one uncompressed write to the device offset pos, with a right seal. It is
// faster than DecodeOne, because the seal makes the other checks unnecessary for a record that has passed them before.
// It changes b during the call.
func IsSealedWrite(b []byte, pos int64) bool {
	h := parseHeader(b)
	if !h.isPlainWrite(len(b), pos) {
		return false
	}
	field := (*[crc32.Size]byte)(b[offSeal:])
	seal := *field
	clear(field[:])
	sum := crc32.Checksum(b, Castagnoli)
	*field = seal
	return sum == h.seal
}

// IsPlainWrite reports whether the header of b describes exactly one uncompressed write to the device offset pos.
func IsPlainWrite(b []byte, pos int64) bool {
	h := parseHeader(b)
	return h.isPlainWrite(len(b), pos)
}

func (h *header) isPlainWrite(total int, pos int64) bool {
	return h.total == total && h.code == CodeWrite && h.pos == pos && h.raw == 0
}
