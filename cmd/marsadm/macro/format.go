package macro

import (
	"fmt"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/format/wording"
)

// shortPair is "(24/64)MiB": whole units, cut off.
func shortPair(a, b int64) string {
	name, bytes := wording.UnitOf(float64(max(a, b)))
	return fmt.Sprintf("(%d/%d)%s", int64(float64(a)/bytes), int64(float64(b)/bytes), name)
}

// shortRate is "10.00 MiB".
func shortRate(n float64) string {
	name, bytes := wording.UnitOf(n)
	return fmt.Sprintf("%.2f %s", n/bytes, name)
}

// progress draws the bar "[===>:::...]" for a size of hi: '=' up to lo, ':' up to mid, '.' for the rest.
func progress(width int, lo, mid, hi int64) string {
	part := func(n int64, less float64) int {
		if hi <= 0 || n <= 0 {
			return 0
		}
		return max(0, int(float64(width)*float64(n)/float64(hi)-less))
	}
	return "[" + strings.Repeat("=", part(lo, 1)) + ">" + strings.Repeat(":", part(mid-lo, 1)) +
		strings.Repeat(".", part(hi-mid, 0)) + "]"
}

// percent returns slightly more than the exact value, as the original does, so that an almost finished task is shown as finished.
func percent(pos, size int64, full float64) float64 {
	if size <= 0 {
		return full
	}
	return min(full, (full+0.5)*float64(pos)/float64(size))
}

// flagNames has the bits that stand for algorithms in links.
var flagNames = []struct {
	bit  int64
	name string
}{
	{0x00010000, "CHKSUM_MD5_OLD"},
	{0x00020000, "CHKSUM_MD5"},
	{0x00040000, "CHKSUM_CRC32C"},
	{0x00080000, "CHKSUM_CRC32"},
	{0x00100000, "CHKSUM_SHA1"},
	{0x01000000, "COMPRESS_LZO"},
	{0x02000000, "COMPRESS_LZ4"},
	{0x04000000, "COMPRESS_ZLIB"},
}

const (
	digestMask      = 0x001f0000
	compressionMask = 0x07000000
)

// flagText joins the names of the bits in mask with '|'.
func flagText(mask int64) string {
	var names []string
	for _, f := range flagNames {
		if mask&f.bit != 0 {
			names = append(names, f.name)
		}
	}
	return strings.Join(names, "|")
}

// maxSecondsDigits is the length of the seconds of the latest date with a year of four digits.
const maxSecondsDigits = 12

// prettyStamps replaces stamps (nine to twelve digits, a dot, nine digits) by local
// dates, with or without nanoseconds, and "error = -5" by the name of the error.
func prettyStamps(s string, loc *time.Location, nanoseconds bool) string {
	words := strings.Split(s, " ")
	for i, w := range words {
		sec, frac, ok := strings.Cut(w, ".")
		hasSeconds := len(sec) >= 9 && len(sec) <= maxSecondsDigits && status.Digits(sec) == len(sec)
		hasFraction := ok && len(frac) == 9 && status.Digits(frac) == 9
		if hasSeconds && hasFraction {
			words[i] = time.Unix(Number(sec), 0).In(loc).Format("2006-01-02 15:04:05")
			if nanoseconds {
				words[i] += "." + frac
			}
		}
		negative := len(w) > 1 && w[0] == '-' && status.Digits(w[1:]) == len(w)-1
		afterEquals := i >= 2 && words[i-1] == "="
		if negative && afterEquals {
			words[i] = "-" + strings.ReplaceAll(status.ErrnoText(w), "_", " ")
		}
	}
	return strings.Join(words, " ")
}
