package status

import "mars/internal/message"

// This file has names that only programs written for a released version use.

// SecretRefused reports whether a message of marsd says that two nodes have different cluster secrets.
func SecretRefused(text string) bool {
	return message.LegacyConnection(text).Code == message.WrongSecret
}
