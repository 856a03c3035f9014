package setting

import (
	"fmt"
	"strconv"
	"strings"

	"mars/cluster/model/refusal"
	"mars/internal/format/input"
	"mars/internal/format/value"
	"mars/internal/sys/lists"
)

// Flags are the names of the bits that stand for algorithms in links.
type Flags []flag

type flag struct {
	name string
	bit  uint32
}

// The kinds of flags.
var (
	Digests = Flags{
		{"CHKSUM_MD5_OLD", 0x10000}, {"CHKSUM_MD5", 0x20000}, {"CHKSUM_CRC32C", 0x40000}, {"CHKSUM_CRC32", 0x80000},
		{"CHKSUM_SHA1", 0x100000},
	}
	Compressions = Flags{{"COMPRESS_LZO", 0x1000000}, {"COMPRESS_LZ4", 0x2000000}, {"COMPRESS_ZLIB", 0x4000000}}
)

// Names returns the names of the flags.
func (f Flags) Names() []string { return lists.Map(f, func(x flag) string { return x.name }) }

// parse reads names and numbers (decimal, 0x hexadecimal, 0 octal) that are separated by '|' or blanks.
func (f Flags) parse(words []string) (Text, error) {
	text := strings.Join(words, "|")
	if strings.TrimSpace(text) == "" {
		return Text{}, nil
	}
	var mask uint32
	for _, word := range barList(text) {
		bits, err := f.bits(word)
		if err != nil {
			return Text{}, err
		}
		mask |= bits
	}
	return Text{Stored: value.FormatMask(mask)}, nil
}

func (f Flags) bits(word string) (uint32, error) {
	var all uint32
	for _, x := range f {
		all |= x.bit
		if strings.EqualFold(word, x.name) {
			return x.bit, nil
		}
	}
	names := strings.Join(f.Names(), "|")
	n, err := strconv.ParseUint(word, 0, 32)
	switch {
	case err != nil:
		return 0, &refusal.UsageError{Reason: fmt.Sprintf("unknown flag %q", word), Hint: "known here: " + names}
	case uint32(n)&^all != 0:
		return 0, refusal.Usage("0x%08x has bits beyond 0x%08x (%s)", n, all, names)
	}
	return uint32(n), nil
}

// barList splits a list in which '|' separates items, too.
func barList(text string) []string { return input.Words(strings.ReplaceAll(text, "|", ",")) }
