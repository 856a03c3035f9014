package message

import (
	"strconv"
	"strings"
)

// Older releases and the kernel module publish no reasons. This file has the words of their texts, and no other file
// may look for words in a message. It does not change when a message of this release is reworded.

// phrase is a part of an old text, and the code that it stands for.
type phrase struct {
	words string
	code  Code
}

// codeOf returns the code of the first phrase that text contains.
func codeOf(text string, phrases ...phrase) Reason {
	for _, p := range phrases {
		if strings.Contains(text, p.words) {
			return Reason{Code: p.code}
		}
	}
	return Reason{Code: Other}
}

// legacyReason derives the reason of a message from its text; no reason for a key that needs none.
func legacyReason(s Source, key, text string) Reason {
	if strings.HasPrefix(key, KeyConnection) {
		return legacyConnection(text)
	}
	switch key {
	case KeyTree:
		if root, ok := strings.CutSuffix(text, " has no free inodes"); ok {
			return NoInodes.With(Path, root)
		}
		if root, ok := strings.CutSuffix(text, " is full"); ok {
			return TreeFull.With(Path, root)
		}
		if strings.HasSuffix(text, " is very slow") {
			return TreeSlow.With(Fences, "1")
		}
		if strings.HasSuffix(text, " does not answer") {
			return TreeHangs.With(Fences, "1")
		}
		return Reason{Code: TreeFails}
	case KeyOldSecret:
		if rest, ok := strings.CutPrefix(text, "cannot remove the old cluster secret from "); ok {
			file, cause, _ := strings.Cut(rest, ": ")
			return OldSecret.With(Path, file).With(Cause, cause)
		}
	case KeyBroken:
		return legacyBroken(text)
	case KeyDisk:
		cause, _, _ := strings.Cut(text, "; marsadm clear-disk-error")
		return DiskError.With(Cause, strings.TrimPrefix(cause, "disk of "+string(s.Res)+" on "+s.Host+": "))
	case KeyDeadDevice:
		if path, _, ok := strings.Cut(text, ","); ok {
			return DeadDevice.With(Path, path)
		}
	case KeyEmergency:
		_, cause, _ := strings.Cut(text, " goes on without a log: ")
		cause, _, _ = strings.Cut(cause, "; secondaries stay at an old state")
		return codeOf(cause, phrase{"emergency limit", EmergencyLimit}).With(Cause, cause)
	case KeyFetch:
		return codeOf(text, phrase{"emergency limit", EmergencyLimit}, phrase{"free space there", NoSpace},
			phrase{"no live member has", NoSource})
	case KeyFetchStalled:
		return codeOf(text, phrase{"timed out", TimedOut})
	case KeySyncStart:
		return codeOf(text, phrase{"waits for its turn", Queued})
	default:
		return Reason{}
	}
	return Reason{Code: Other}
}

// Concerns reports whether a message is about the disk at path. Earlier releases name the disk only in the text.
func Concerns(m Message, path string) bool {
	if named := m.Reason.Arg(Path); named != "" {
		return named == path
	}
	return strings.Contains(m.Text, " "+path+" ") || strings.Contains(m.Text, " "+path+": ")
}

func legacyConnection(text string) Reason {
	const answersAt = "; it answers at "
	_, cause, _ := strings.Cut(text, "could not be established: ")
	r := codeOf(cause, phrase{"same cluster secret", WrongSecret}, phrase{"no TLS handshake", TimedOut},
		phrase{"read: connection timed out", TimedOut},
		phrase{answersAt, OtherAddress}, phrase{"another node", OtherNode}, phrase{"another machine", OtherNode},
		phrase{"connection refused", Refused})
	if r.Code == OtherAddress {
		r = r.With(Addr, cause[strings.LastIndex(cause, answersAt)+len(answersAt):])
	}
	return r.With(Cause, cause)
}

// legacyBroken reads `INTRODUCTION: PATH: ERROR; "VALUE" stays in force; PATH: ERROR; it counts as missing`.
func legacyBroken(text string) Reason {
	r, path := Reason{Code: BrokenLinks}, ""
	_, list, _ := strings.Cut(text, ": ")
	for part := range strings.SplitSeq(list, "; ") {
		quoted, inForce := strings.CutSuffix(part, " stays in force")
		switch {
		case path == "":
			path, _, _ = strings.Cut(part, ": ")
		case inForce:
			if value, err := strconv.Unquote(quoted); err == nil {
				r = r.With(path, value)
			}
			path = ""
		case part == "it counts as missing":
			path = ""
		}
	}
	return r
}

// LegacyConnection returns the reason for the text of a message about a connection, for programs written for a
// released version.
func LegacyConnection(text string) Reason {
	return legacyConnection("could not be established: " + text)
}
