package schema

import (
	"fmt"
	"strconv"
	"strings"

	"mars/internal/format/lineage"
	"mars/internal/format/logrecord"
	"mars/internal/format/value"
)

// Range is the part of a device from the offset From up to the offset To.
type Range struct{ From, To int64 }

func (g Range) String() string { return fmt.Sprintf("%d,%d", g.From, g.To) }

func parseRange(v string) (Range, error) {
	from, to, _ := strings.Cut(v, ",")
	g := Range{value.LeadingInt(from), value.LeadingInt(to)}
	if g.String() != v || g.From <= 0 {
		return Range{}, want(false, "%.80q is not FROM,TO", v)
	}
	return g, nil
}

// FirstLog is the log with which a replica began.
type FirstLog struct {
	Seq       int
	NotCopied bool // set-replay has set the position, so the disk keeps the writes that it had
}

const notCopied = ",set-replay"

func (f FirstLog) String() string {
	if f.NotCopied {
		return strconv.Itoa(f.Seq) + notCopied
	}
	return strconv.Itoa(f.Seq)
}

func parseFirstLog(v string) (FirstLog, error) {
	return FirstLog{int(value.LeadingInt(v)), strings.HasSuffix(v, notCopied)}, checkLeadingInt(v)
}

// Source describes what an unfinished resync has copied: parts of the disk of From, with the writes of its history up
// to UpTo.
type Source struct {
	From string
	UpTo logrecord.Position // zero: unknown
}

func (s Source) String() string {
	if s.UpTo.Log.IsZero() {
		return s.From
	}
	return s.From + "," + s.UpTo.String()
}

func parseSource(v string) (Source, error) {
	from, at, _ := strings.Cut(v, ",")
	upTo, _ := logrecord.ParsePosition(at) // older releases write none
	return Source{from, upTo}, nil
}

// Damage is the position at which a log cannot be recovered, and the number of bytes of log after it.
type Damage struct {
	At   logrecord.Position
	Lost int64
}

func (d Damage) String() string { return fmt.Sprintf("%v,%d", d.At, d.Lost) }

func parseDamage(v string) (Damage, error) {
	position, length, _ := strings.CutLast(v, ",")
	at, err := logrecord.ParsePosition(position)
	if err != nil {
		return Damage{}, err
	}
	return Damage{at, value.LeadingInt(length)}, nil
}

// Difference tells how many of the sampled places of a disk differ from what was written to it up to At.
type Difference struct {
	Differ, Places int
	At             logrecord.Position
}

func (d Difference) String() string { return fmt.Sprintf("%d,%d,%v", d.Differ, d.Places, d.At) }

func parseDifference(v string) (Difference, error) {
	f := append(strings.SplitN(v, ",", 3), "", "")
	at, err := logrecord.ParsePosition(f[2])
	return Difference{int(value.LeadingInt(f[0])), int(value.LeadingInt(f[1])), at}, err
}

// KernelIndex names a device of the NBD driver: /dev/nbdINDEX, since the boot with that ID.
type KernelIndex struct {
	Index int
	Boot  string
}

func (k KernelIndex) String() string { return fmt.Sprintf("%d,%s", k.Index, k.Boot) }

func parseKernelIndex(v string) (KernelIndex, error) {
	index, boot, _ := strings.Cut(v, ",")
	n, err := strconv.ParseUint(index, 10, 20) // the driver has no higher ones
	if err != nil || boot == "" {
		return KernelIndex{}, want(false, "%.80q is not INDEX,BOOT of a block device", v)
	}
	return KernelIndex{int(n), boot}, nil
}

// Hold is the answer of marsd to the request with Token to freeze a disk at one log position.
type Hold struct {
	Verdict Verdict
	Token   string
	Text    string // the position if the verdict is HoldStands, else the reason
}

// Verdict is the state of a hold.
type Verdict string

// The verdicts.
const (
	HoldWaits   Verdict = "wait" // the disk is not at a log position yet
	HoldStands  Verdict = "held"
	HoldRefused Verdict = "no"
	HoldEnded   Verdict = "ended" // the disk has changed
)

func (h Hold) String() string { return string(h.Verdict) + "," + h.Token + "," + oneLine(h.Text) }

func parseHold(v string) (Hold, error) {
	f := append(strings.SplitN(v, ",", 3), "", "")
	return Hold{Verdict(f[0]), f[1], f[2]}, nil
}

// ResyncOffer is the answer of marsd to the question which parts of its disk can differ from the primary's.
type ResyncOffer struct {
	Token      string // names the map of these parts; "": marsd cannot tell
	Local, All int64  // bytes that this node has written, and all bytes that can differ
	Why        string // why marsd cannot tell
}

// RejoinToken returns the token of a map that lacks the writes of the primary, because replay brings them from the start
// of a log on.
func RejoinToken(random string, first logrecord.Name) string { return random + "@" + first.String() }

// RejoinLog returns the log of a RejoinToken.
func (o ResyncOffer) RejoinLog() (first logrecord.Name, ok bool) {
	_, name, _ := strings.Cut(o.Token, "@")
	first, err := logrecord.ParseName(name)
	return first, err == nil
}

func (o ResyncOffer) String() string {
	if o.Token == "" {
		return "no," + oneLine(o.Why)
	}
	return fmt.Sprintf("ok,%s,%d,%d", o.Token, o.Local, o.All)
}

func parseResyncOffer(v string) (ResyncOffer, error) {
	verdict, rest, _ := strings.Cut(v, ",")
	if verdict == "no" && rest != "" {
		return ResyncOffer{Why: rest}, nil
	}
	f := append(strings.Split(rest, ","), "", "")
	if o := (ResyncOffer{Token: f[0], Local: value.LeadingInt(f[1]), All: value.LeadingInt(f[2])}); o.Token != "" && o.String() == v {
		return o, nil
	}
	return ResyncOffer{}, want(false, "%.80q is not ok,TOKEN,LOCAL,ALL or no,WHY", v)
}

// maxReason is the length of the text in an answer, in bytes. It leaves room for the other fields in a link.
const maxReason = 900

// oneLine returns a text that fits into a link.
func oneLine(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	return strings.ToValidUTF8(text[:min(len(text), maxReason)], "")
}

// Probe asks marsd what the node Peer of another cluster knows. Token identifies the answer.
type Probe struct{ Peer, Addr, Token string }

func (p Probe) String() string { return p.Peer + " " + p.Addr + " " + p.Token }

func parseProbe(v string) (Probe, error) {
	f := append(strings.Fields(v), "", "", "")
	return Probe{f[0], f[1], f[2]}, nil
}

// VersionBefore returns the final version of the log or gap that a lineage link continues, if its writer had one.
func VersionBefore(link lineage.Link) (value.Version, bool) {
	v, err := value.ParseVersion(link.Version)
	return v, err == nil
}

// HasSwap reports whether the value of a link device-users lists a swap area.
func HasSwap(users string) bool { return strings.HasPrefix(users, "swap area") }

// HasFileSystem reports whether a value of DeviceUsers names a mounted file system, also one that umount -l has hidden.
func HasFileSystem(users string) bool {
	return strings.Contains(users, "mounted on ") || strings.Contains(users, "after umount -l")
}

// OnlyKernelWrites reports whether the value of a link device-users says that the last user has closed the device, and
// that the kernel still writes its data.
func OnlyKernelWrites(users string) bool { return users == "closed, but the kernel still writes" }
