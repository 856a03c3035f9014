package status

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"unicode"
	"unicode/utf8"

	"mars/internal/format/schema/value"

	"golang.org/x/sys/unix"
)

var units = []struct {
	name  string
	bytes float64
	from  float64 // used if the largest number is at least this
}{
	{"TiB", 1 << 40, 9.99 * (1 << 40)},
	{"GiB", 1 << 30, 9.99 * (1 << 30)},
	{"MiB", 1 << 20, 1 << 20},
	{"KiB", 1 << 10, 1 << 10},
	{"B", 1, 0},
}

// UnitOf returns the unit in which n is easy to read.
func UnitOf(n float64) (name string, bytes float64) {
	for _, u := range units {
		if n >= u.from {
			return u.name, u.bytes
		}
	}
	return "B", 1
}

// HumanNumber formats amounts in one common unit: "24.000/64.000 MiB".
func HumanNumber(nums ...float64) string {
	most := 0.0
	for _, n := range nums {
		most = max(most, n)
	}
	name, bytes := UnitOf(most)
	parts := make([]string, len(nums))
	for i, n := range nums {
		if name == "B" {
			parts[i] = strconv.FormatInt(int64(n), 10)
		} else {
			parts[i] = strconv.FormatFloat(n/bytes, 'f', 3, 64)
		}
	}
	return strings.Join(parts, "/") + " " + name
}

// HumanSeconds formats a duration as hh:mm:ss with unlimited hours; negative means unknown.
func HumanSeconds(s float64) string {
	if s < 0 {
		return "--:--:--"
	}
	n := int64(s)
	return fmt.Sprintf("%02d:%02d:%02d", n/3600, n/60%60, n%60)
}

// marsErrors has the names of error codes that are not an errno.
var marsErrors = map[int64]string{
	10003: "INVAL:Record_is_not_valid",
	10004: "ZERO:Record_length_is_zero",
	10005: "NEGATIVE:Record_length_is_negative",
	10006: "BADLEN:Record_is_longer_than_the_file",
	10007: "ADVANCE:Record_length_is_too_small",
	10009: "INCOMPL:Record_was_not_completed",
	10010: "SEQ_FW:Sequence_number_jumps_forward",
	10011: "SEQ_BW:Sequence_number_jumps_backward",
	10012: "SIZE:Record_length_mismatch",
	10013: "SCAN_MAGIC:Start_magic_not_found",
	10020: "END_MAGIC:End_magic_not_found",
	10021: "END_REPEATED:End_magic_is_one_repeated_byte",
	10100: "CRC_FLAGS:No_usable_checksum",
	10101: "CRC_MISMATCH:CRC_mismatch_found",
	10150: "UNCOMPRESS:Decompression_failed",
	10151: "UNCOMPRESS_TOO_LONG:Uncompressed_data_is_too_long",
	10152: "UNCOMPRESS_LEN:Bad_uncompressed_length",
}

// ErrnoText returns the names of error numbers, as in "[EIO:Input/output_error]". Input with several numbers has commas
// between them. Hexadecimal ones are data.
func ErrnoText(codes string) string {
	var b strings.Builder
	for _, word := range strings.Split(codes, ",") {
		word = strings.TrimSpace(word)
		if strings.HasPrefix(word, "0x") {
			b.WriteString(",HEXCODE=" + word)
			continue
		}
		n := value.LeadingInt(word)
		if n < 0 {
			n = -n
		}
		switch text, known := marsErrors[n]; {
		case n == 0:
			b.WriteString("0")
		case known:
			b.WriteString("[MARS_ERR_" + text + "]")
		case n < 10000 && unix.ErrnoName(syscall.Errno(n)) != "":
			b.WriteString("[" + unix.ErrnoName(syscall.Errno(n)) + ":" + errnoWords(n) + "]")
		default:
			fmt.Fprintf(&b, "[E%d:Unknown_error]", n)
		}
	}
	return b.String()
}

func errnoWords(n int64) string {
	text := syscall.Errno(n).Error()
	r, size := utf8.DecodeRuneInString(text)
	return strings.ReplaceAll(string(unicode.ToUpper(r))+text[size:], " ", "_")
}
