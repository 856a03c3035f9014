package status

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"mars/internal/format/value"
)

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
	for word := range strings.SplitSeq(codes, ",") {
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

// errnoPhrase names an error number in a sentence, as in "input/output error (EIO)".
func errnoPhrase(code int64) string {
	errno := syscall.Errno(max(code, -code))
	if name := unix.ErrnoName(errno); name != "" {
		return fmt.Sprintf("%v (%s)", errno, name)
	}
	return ErrnoText(fmt.Sprint(code))
}

func errnoWords(n int64) string {
	text := syscall.Errno(n).Error()
	r, size := utf8.DecodeRuneInString(text)
	return strings.ReplaceAll(string(unicode.ToUpper(r))+text[size:], " ", "_")
}

// Printable replaces characters that cannot be printed by their escape sequences, so that names and messages of other
// nodes cannot control the terminal.
func Printable(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		switch {
		case unicode.IsPrint(r) && r != utf8.RuneError:
			b.WriteRune(r)
		case r == '\n' || r == '\t':
			b.WriteByte(' ')
		default:
			q := strconv.QuoteRuneToASCII(r)
			b.WriteString(q[1 : len(q)-1])
		}
	}
	return b.String()
}
