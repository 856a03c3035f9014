// Package oldsecret is the message of a node that cannot remove the old cluster secret from its file, at the end of a
// change of the secret.
package oldsecret

import (
	"errors"
	"syscall"

	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
)

// Repair tells what ends the message.
const Repair = "Make the file and its directory writable, or replace the file by that of a node that has only the new secret"

// Message returns the message for the error of writing file. Its key is message.KeyOldSecret.
func Message(file string, err error) message.Message {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = errno // without the name of the temporary file
	}
	return message.Message{Text: "cannot remove the old cluster secret from " + file + ": " + err.Error(),
		Reason: message.OldSecret.With(message.Path, file).With(message.Cause, err.Error())}
}

// Read returns the file from which host cannot remove the old secret, and why; empty if it has not published that.
func Read(t schema.Getter, host string) (file, cause string) {
	r := message.OfNode(host).Get(t, message.KeyOldSecret).Reason
	return r.Arg(message.Path), r.Arg(message.Cause)
}
