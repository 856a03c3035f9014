package verify

import "mars/internal/format/extent"

// masked is a source in which the ranges of removed volumes read as zeroes, whatever the member still has there.
type masked struct {
	source
	holes []extent.Range // in order
}

func (m masked) Extent(off, end int64) (length int64, zero bool, err error) {
	for _, h := range m.holes {
		if h.Off <= off && off < h.End() {
			return min(h.End(), end) - off, true, nil
		} else if off < h.Off {
			end = min(end, h.Off)
		}
	}
	return m.source.Extent(off, end)
}

func (m masked) ReadDirect(p []byte, off int64) error {
	err := m.source.ReadDirect(p, off)
	for _, h := range m.holes {
		if from, to := max(h.Off, off), min(h.End(), off+int64(len(p))); from < to {
			clear(p[from-off : to-off])
		}
	}
	return err
}
