package message

import (
	"errors"
	"strconv"
	"strings"

	"mars/internal/format/volume"
	"mars/symlinktree"
)

// Code tells a program what a message is about. Codes and the names of arguments are stored in links: never change one.
type Code string

// The codes.
const (
	Other Code = "other" // none of the other codes of the key applies

	WrongSecret Code = "wrong-secret" // the peer has another cluster secret (transport.ErrSecret)
	// TCP has connected, but the TLS handshake (transport.ErrHandshake) or a read (ETIMEDOUT) has timed out
	TimedOut     Code = "timed-out"
	OtherAddress Code = "other-address" // the peer answers at Addr
	OtherNode    Code = "other-node"    // another node or machine answers (transport.ErrWrongNode, ErrContested, a refused instance)
	Refused      Code = "refused"       // nothing listens at the address (ECONNREFUSED)
	OtherKey     Code = "other-key"     // the peer has NodeKey, which is not the pinned one
	KeyRejected  Code = "key-rejected"  // this node has NodeKey, and the peer has pinned another one
	NotInvited   Code = "not-invited"   // the cluster admits only nodes with a token
	OtherRelease Code = "other-release" // the peer runs Version, which is incompatible; Older is the node to upgrade

	LinksRefused Code = "links-refused" // the peer sends links that it may not write, such as Path

	NoInodes  Code = "no-inodes"  // the file system of the tree in Path has no free inodes
	TreeFull  Code = "tree-full"  // it has no free blocks
	TreeFails Code = "tree-fails" // it is read-only, or has errors
	TreeHangs Code = "tree-hangs" // it has not answered within the deadline of disks
	TreeSlow  Code = "tree-slow"  // it has not answered for some seconds
	Fenced    Code = "fenced"     // a primary answers no request because of the designation Order; End is that of its durable log

	OldSecret   Code = "old-secret"   // Cause keeps the old secret in the file Path
	BrokenLinks Code = "broken-links" // each argument is the path of a broken link, with the value that stays in force, or ""
	DiskError   Code = "disk-error"   // a disk has failed with Cause; Path is empty if it can be any disk
	DiskDown    Code = "disk-down"    // marsd goes on without a disk, which fails in the way Kind
	DiskReserve Code = "disk-reserve" // the space for logs lasts for Log seconds, and the index for Index; -1: no limit
	DeadDevice  Code = "dead-device"  // the device Path of an earlier marsd is still in use

	EmergencyLimit Code = "emergency-limit" // less space is free than the emergency limit of the resource
	NoSpace        Code = "no-space"        // the file system of the logs is too full for fetching
	NoSource       Code = "no-source"       // no live member has the log
	Queued         Code = "queued"          // the resync waits because of sync-limit

	AwaitsContact Code = "awaits-contact" // a primary that has started waits for news of Members, which can have been promoted
)

// Names of arguments.
const (
	Cause   = "cause" // an error or a clause that reports quote; add it last, because it takes the room that is left
	Path    = "path"
	Addr    = "addr"
	NodeKey = "key"
	Kind    = "kind"
	Log     = "log"
	Index   = "index"
	Order   = "order"
	End     = "end"
	Members = "members"
	Version = "version"
	Older   = "older"
	Fences  = "fences" // of all codes of KeyTree: the node obeys a designation that it cannot store
)

// maxReason is the room for a reason in a link, after the two stamps.
const maxReason = symlinktree.MaxNewValue - 2*len("9223372036.854775807 ")

// Reason is a code with named arguments. Reasons are comparable; the zero value is no reason.
type Reason struct {
	Code Code
	args string // ` NAME="VALUE"` for each
}

// OfDisk returns the reason DiskError with the disk that err concerns.
func OfDisk(err error) Reason {
	e, _ := errors.AsType[volume.DiskError](err)
	return DiskError.With(Path, e.Path)
}

// With returns the reason with this code and one argument.
func (c Code) With(name, value string) Reason { return Reason{Code: c}.With(name, value) }

// With returns r with one more argument. Name and value can be any text.
func (r Reason) With(name, value string) Reason {
	word := strconv.Quote(name)
	if word == `"`+name+`"` && !strings.ContainsAny(name, " =") {
		word = name
	}
	const more = "..."
	for rest := value; ; value = rest + more {
		arg := " " + word + "=" + strconv.Quote(value)
		over := len(r.Code) + len(r.args) + len(arg) - maxReason
		if over <= 0 {
			r.args += arg
			return r
		}
		if name != Cause || rest == "" {
			return r
		}
		rest = strings.ToValidUTF8(rest[:max(0, len(rest)-1-over/4)], "") // a quoted byte takes at most four
	}
}

// Arg returns the value of an argument; "" if there is none.
func (r Reason) Arg(name string) string {
	for rest, ok := r.args, true; ok; {
		var n, value string
		if n, value, rest, ok = cutArg(rest); ok && n == name {
			return value
		}
	}
	return ""
}

// cutArg takes the first argument from args.
func cutArg(args string) (name, value, rest string, ok bool) {
	args = strings.TrimPrefix(args, " ")
	if name, rest, ok = cutQuoted(args); ok {
		rest = strings.TrimPrefix(rest, "=")
	} else {
		name, rest, _ = strings.Cut(args, "=")
	}
	value, rest, ok = cutQuoted(rest)
	return name, value, rest, ok
}

func cutQuoted(s string) (text, rest string, ok bool) {
	quoted, err := strconv.QuotedPrefix(s)
	if err != nil || s[0] != '"' {
		return "", "", false
	}
	text, err = strconv.Unquote(quoted)
	return text, s[len(quoted):], err == nil
}

// String returns the reason as it is stored: the code, then NAME="VALUE" for each argument, quoted as in Go.
func (r Reason) String() string { return string(r.Code) + r.args }

// ParseReason is the inverse of String. Arguments that cannot be read count as missing.
func ParseReason(s string) Reason {
	code, _, _ := strings.Cut(s, " ")
	return Reason{Code(code), s[len(code):]}
}
