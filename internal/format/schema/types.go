package schema

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"mars/internal/format/lineage"
	"mars/internal/format/logrecord"
	"mars/internal/format/value"
)

// Format is the type of a row's values, for code that handles all rows.
type Format struct {
	Syntax string // for the manual
	Unit   Unit

	empty    string // the text that says that there is no value; "" if the type has none
	tolerant bool   // a later release can extend the syntax, so a text that cannot be parsed is not reported
	decode   func(text string, log logrecord.Name) (any, error)
}

func (f *Format) isEmpty(text string) bool { return f.empty != "" && text == f.empty }

// Unit is the unit of a number that screens convert.
type Unit int

// The units.
const (
	Bytes Unit = iota + 1
	KiBPerSecond
	Errno
)

// valueType converts between the text of a link and T. log has N and the host from the path of the link.
type valueType[T any] struct {
	Format  *Format
	parse   func(text string, log logrecord.Name) (T, error)
	format  func(T) string
	missing T // the value of a missing link
}

func newLogType[T any](f Format, parse func(string, logrecord.Name) (T, error), format func(T) string) *valueType[T] {
	f.decode = func(text string, log logrecord.Name) (any, error) { return parse(text, log) }
	return &valueType[T]{Format: &f, parse: parse, format: format}
}

func newType[T any](f Format, parse func(string) (T, error), format func(T) string) *valueType[T] {
	return newLogType(f, func(text string, _ logrecord.Name) (T, error) { return parse(text) }, format)
}

// record returns a type whose values print themselves. The empty text of f stands for the zero value.
func record[T interface {
	comparable
	fmt.Stringer
}](f Format, parse func(string) (T, error)) *valueType[T] {
	var zero T
	return newType(f, func(text string) (T, error) {
		if f.isEmpty(text) {
			return zero, nil
		}
		return parse(text)
	}, func(v T) string {
		if v == zero && f.empty != "" {
			return f.empty
		}
		return v.String()
	})
}

// words returns a type of texts that pass check. nil: all do.
func words(f Format, check func(string) error) *valueType[string] {
	return newType(f, func(text string) (string, error) {
		if check == nil || f.isEmpty(text) {
			return text, nil
		}
		return text, check(text)
	}, func(v string) string { return v })
}

// number returns a type of decimal numbers that pass check.
func number(f Format, check func(string) error) *valueType[int64] {
	return newType(f, func(text string) (int64, error) { return value.LeadingInt(text), check(text) },
		func(n int64) string { return strconv.FormatInt(n, 10) })
}

// Texts and names.
var (
	directory  = words(Format{Syntax: "directory"}, nil)
	file       = words(Format{Syntax: "regular file"}, nil)
	text       = words(Format{Syntax: "text"}, nil)
	textOrNone = words(Format{Syntax: "text, or `(none)`", empty: value.NoHost}, nil)
	name       = words(Format{Syntax: "name, or `(none)`", empty: value.NoHost}, value.ValidName)
	release    = words(Format{Syntax: "version number"}, checkLeadingInt)
	address    = words(Format{Syntax: "`ADDR`, `ADDR:PORT` or `[V6]:PORT`"}, func(v string) error {
		_, err := value.ParseAddr(v, 1)
		return err
	})
	uuid = words(Format{Syntax: "HOST_TS, or `(any)`", empty: value.AnyUUID}, func(v string) error {
		return want(strings.Contains(v, "_"), "uuid %.80q: want HOST_STAMP", v)
	})
	bareName = words(Format{Syntax: "name without a slash"}, func(v string) error {
		return want(!strings.Contains(v, "/"), "device %.80q: want a bare name", v)
	})
	list = newType(Format{Syntax: "names, separated by commas", empty: value.NoHost}, parseList, formatList)
)

// Numbers and switches.
var (
	count       = number(Format{Syntax: "number"}, checkInt)
	bytes       = number(Format{Syntax: "bytes", Unit: Bytes}, checkInt)
	throughput  = number(Format{Syntax: "KiB/s", Unit: KiBPerSecond}, checkInt)
	setting     = number(Format{Syntax: "number, then any text"}, checkLeadingInt)
	errno       = number(Format{Syntax: "-errno, or 0", Unit: Errno}, checkLeadingInt)
	exitCode    = number(Format{Syntax: "exit code", tolerant: true}, checkLeadingInt)
	percent     = number(Format{Syntax: "0 to 100"}, checkPercent)
	blockSize   = newType(Format{Syntax: "512, 1024, 2048 or 4096"}, value.ParseBlockSize, count.format)
	mask        = newType(Format{Syntax: "`0x%08x`, bits as in [LOG-FORMAT](LOG-FORMAT.md)"}, value.ParseMask, value.FormatMask)
	boolean     = newType(Format{Syntax: "0 or 1"}, parseBool, value.SwitchValue)
	onOff       = newType(Format{Syntax: "number, then any text; 0 or missing: off"}, parseSwitch, value.SwitchValue)
	onUnlessOff = onUnlessOffType()
	seconds     = newType(Format{Syntax: "seconds: `1.250`", tolerant: true}, parseSeconds, func(d time.Duration) string {
		return strconv.FormatFloat(d.Seconds(), 'f', 3, 64)
	})
)

// Values with several fields.
var (
	stamp        = record(Format{Syntax: "TS"}, value.ParseStamp)
	stampOrZero  = record(Format{Syntax: "TS, or 0", empty: "0"}, value.ParseStamp)
	since        = record(Format{Syntax: "TS, or `0.000000000`", empty: "0.000000000"}, value.ParseStamp)
	features     = record(Format{Syntax: "FEATURES,STRATEGY,0xMASK: `4,5,0x031f0000`"}, value.ParseFeatures)
	message      = record(Format{Syntax: "`OK`, or real TS, Lamport TS and text", empty: value.MessageOK}, value.ParseMessage)
	replay       = record(Format{Syntax: "REPLAY"}, value.ParseReplay)
	replayCode   = record(Format{Syntax: "CODE[,MARSCODE[,0xBYTE]]: `-85,10003,0x00`"}, parseReplayCode)
	verifyStatus = record(Format{Syntax: "EQUAL,DIFFERENT"}, value.ParseVerifyStatus)
	syncMode     = record(Format{Syntax: "`async`, `sync,MEMBERS` or `near,MEMBERS,MILLISECONDS`"}, value.ParseSyncMode)
	faked        = fakedType()
	version      = newLogType(Format{Syntax: "VERSION"}, parseVersion, value.Version.String)
	logLineage   = newLogType(Format{Syntax: "LINEAGE", tolerant: true}, func(v string, log logrecord.Name) (lineage.Link, error) {
		return lineage.ParseLink(log, v)
	}, lineage.Link.String)

	position    = record(Format{Syntax: "POSITION, or 0", empty: "0", tolerant: true}, logrecord.ParsePosition)
	logName     = record(Format{Syntax: "LOG, or 0", empty: "0", tolerant: true}, logrecord.ParseName)
	byteRange   = record(Format{Syntax: "FROM,TO", tolerant: true}, parseRange)
	firstLog    = record(Format{Syntax: "number, then any text"}, parseFirstLog)
	source      = record(Format{Syntax: "HOST, or HOST,POSITION", tolerant: true}, parseSource)
	damage      = record(Format{Syntax: "POSITION,BYTES, or 0", empty: "0", tolerant: true}, parseDamage)
	difference  = record(Format{Syntax: "DIFFER,PLACES,POSITION, or 0", empty: "0", tolerant: true}, parseDifference)
	kernelIndex = record(Format{Syntax: "INDEX,BOOT, or `(none)`", empty: value.NoHost, tolerant: true}, parseKernelIndex)
	hold        = record(Format{Syntax: "`held,TOKEN,POSITION`, or `wait`, `no` or `ended` and `,TOKEN,WHY`", tolerant: true}, parseHold)
	resyncOffer = record(Format{Syntax: "`ok,TOKEN,LOCAL,ALL` or `no,WHY`", tolerant: true}, parseResyncOffer)
	probe       = record(Format{Syntax: "HOST ADDR TOKEN", tolerant: true}, parseProbe)
)

// want returns an error about a value unless ok.
func want(ok bool, format, v string) error {
	if ok {
		return nil
	}
	return fmt.Errorf("%w: "+format, value.ErrValue, v)
}

func checkInt(v string) error { _, err := value.ParseInt(v); return err }

func checkLeadingInt(v string) error {
	digits := strings.TrimPrefix(v, "-")
	return want(digits != "" && digits[0] >= '0' && digits[0] <= '9', "%.40q does not start with a number", v)
}

func checkPercent(v string) error {
	n, err := value.ParseInt(v)
	if err != nil {
		return err
	}
	return want(n <= 100, "%s is not a percentage", v)
}

func parseBool(v string) (bool, error) {
	return value.Switch(v), want(v == "0" || v == "1", "%.40q is neither 0 nor 1", v)
}
func parseSwitch(v string) (bool, error) { return value.Switch(v), checkLeadingInt(v) }

func parseReplayCode(v string) (value.ReplayCode, error) {
	c, err := value.ParseReplayCode(v)
	c.Code = int(value.LeadingInt(v))
	return c, err
}

func parseSeconds(v string) (time.Duration, error) { return time.ParseDuration(v + "s") }

func parseList(v string) ([]string, error) {
	if v == value.NoHost {
		return nil, nil
	}
	return strings.FieldsFunc(v, func(c rune) bool { return c == ',' || c == ' ' }), nil
}

func parseVersion(v string, log logrecord.Name) (value.Version, error) {
	parsed, err := value.ParseVersion(v)
	if err == nil && parsed.Seq != log.Seq {
		return value.Version{}, want(false, "version %.160q is of another logfile number", v)
	}
	return parsed, err
}

func formatList(names []string) string { return cmp.Or(strings.Join(names, ","), value.NoHost) }

func onUnlessOffType() *valueType[bool] {
	t := newType(Format{Syntax: "number, then any text; 0: off; missing: on"}, parseSwitch, value.SwitchValue)
	t.missing = true
	return t
}

func fakedType() *valueType[value.Faked] {
	t := record(Format{Syntax: "`1`, `grown,OFFSET` or `1,grown,OFFSET`"}, func(v string) (value.Faked, error) {
		return value.ParseFaked(v), nil
	})
	t.missing = value.ParseFaked("")
	return t
}
