package cli

import (
	"errors"
	"slices"
	"syscall"

	"mars/cluster/model/refusal"
	"mars/internal/format/redact"
)

// Exit codes.
const (
	ExitDone    = 0
	ExitFailed  = 1
	ExitUsage   = 2
	ExitTimeout = 3
	// ExitDifferent is that of a scrub that has found wrong data.
	ExitDifferent = 4
	// ExitIncomplete is that of a command whose result is stale or incomplete.
	ExitIncomplete = 5
	// ExitSalvaged is that of a backup, clone, restore or rollback whose source has lost ranges, or can have wrong ones.
	ExitSalvaged = 6
	// ExitPipe is the exit code that shells use for a program killed by SIGPIPE.
	ExitPipe = 128 + int(syscall.SIGPIPE)
)

// exitCode returns the exit code for an error. A failure of one resource counts more than a time-out of another, and a
// difference that verify has found counts most.
func exitCode(err error) int {
	switch code := refusal.CodeOf(err); {
	case err == nil:
		return ExitDone
	case code == refusal.Invalid && (len(refusal.Split(err)) == 1 || errors.As(err, new(fileError))):
		return ExitUsage
	case slices.ContainsFunc(refusal.Split(err), func(e error) bool { return refusal.CodeOf(e) == refusal.Different }):
		return ExitDifferent
	case code == refusal.Incomplete:
		return ExitIncomplete
	case code == refusal.Salvaged:
		return ExitSalvaged
	case code == refusal.Timeout:
		return ExitTimeout
	}
	return ExitFailed
}

// messageOf returns the message of an error for the output. It leaves out a token or a URL that the user has typed in the
// wrong place. Only a usage error can quote such a URL; the others keep the address of a server that has failed.
func messageOf(err error) string {
	text := redact.Tokens(err.Error())
	if refusal.CodeOf(err) == refusal.Invalid {
		return redact.WebAddresses(text)
	}
	return text
}

// named adds command, resource and host to an error, unless that is only an exit code.
func (s *session) named(err error) error {
	var verdict checkExit
	var exit commandExit
	if errors.As(err, &verdict) || errors.As(err, &exit) {
		return err
	}
	return s.Named(err)
}
