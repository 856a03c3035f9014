package message

import (
	"errors"
	"syscall"

	"mars/internal/format/schema"
)

// OldSecretRepair tells what ends an OldSecretMessage.
const OldSecretRepair = "Make the file and its directory writable, or replace the file by that of a node that has only the new secret"

// OldSecretMessage returns the message of a node that cannot remove the old cluster secret from file, at the end of a
// change of the secret. Its key is KeyOldSecret.
func OldSecretMessage(file string, err error) Message {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = errno // without the name of the temporary file
	}
	return Message{Text: "cannot remove the old cluster secret from " + file + ": " + err.Error(),
		Reason: OldSecret.With(Path, file).With(Cause, err.Error())}
}

// ReadOldSecret returns the file from which host cannot remove the old secret, and why; empty if it has not published
// that.
func ReadOldSecret(t schema.Reader, host string) (file, cause string) {
	r := OfNode(host).Get(t, KeyOldSecret).Reason
	return r.Arg(Path), r.Arg(Cause)
}
