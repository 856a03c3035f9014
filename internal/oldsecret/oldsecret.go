// Package oldsecret is the message of a node that cannot remove the old cluster secret from its file, at the end of a
// change of the secret.
package oldsecret

import (
	"errors"
	"strings"
	"syscall"
)

// Key is the key of the message.
const Key = "wrn-old-secret"

// Repair tells what ends the message.
const Repair = "Make the file and its directory writable, or replace the file by that of a node that has only the new secret"

const prefix = "cannot remove the old cluster secret from "

// Text returns the message for the error of writing file.
func Text(file string, err error) string {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		err = errno // without the name of the temporary file
	}
	return prefix + file + ": " + err.Error()
}

// Parse is the inverse of Text. file is empty for any other text.
func Parse(text string) (file, cause string) {
	rest, ok := strings.CutPrefix(text, prefix)
	if !ok {
		return "", ""
	}
	file, cause, _ = strings.Cut(rest, ": ")
	return file, cause
}
