package scrub

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/storage/extent"
	"mars/logfile"
)

// Each letter of a copy is one of four sectors. The log has written w to the first two.
func TestSplit(t *testing.T) {
	all := extent.Range{Len: 4 * sectorSize}
	logged := make(logfile.SectorSums)
	write := &logfile.Record{Data: sectors("ww")}
	write.Code = logfile.CodeWrite
	if err := logged.Collector([]extent.Range{all})(write); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		most, others string
		damaged      bool
		copies       string // of a, b and c; - cannot be read
		want         string // first sector, number of sectors and sources of each part
	}{
		"the log decides":         {"", "ab", false, "wxoo xwoo", "0+1:a 1+1:b"},
		"beside an undecided one": {"", "ab", false, "xxoo wwox", "0+2:b 3+1:"},
		"no copy has the write":   {"", "ab", false, "xwoo ywoo", "0+1:"},
		"a copy is missing":       {"", "ab", false, "wxoo -", "0+1:a 1+3:"},
		"a third one is damaged":  {"", "ab", true, "wwoo wwxo", "0+2:ab 2+1: 3+1:ab"},
		"the log against most":    {"ab", "c", false, "xwoo xwoo wwox", "0+1:c 3+1:ab"},
		"most, a copy is missing": {"ab", "c", false, "xwoo xwoo -", "0+1: 1+3:ab"},
	} {
		copies := make(map[string][]byte)
		for i, content := range strings.Fields(c.copies) {
			if content != "-" {
				copies[letters("abc")[i]] = sectors(content)
			}
		}
		p := piece{Range: all, from: letters(c.most), others: letters(c.others), contested: true, damaged: c.damaged, logged: logged}
		var parts []string
		for _, part := range p.split(copies) {
			parts = append(parts, fmt.Sprintf("%d+%d:%s", part.Off/sectorSize, part.Len/sectorSize, strings.Join(part.from, "")))
		}
		if got := strings.Join(parts, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
