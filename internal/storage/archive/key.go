package archive

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"filippo.io/age"

	"mars/internal/format/input"
)

// Key encrypts and signs objects. Only a restore key can decrypt them. The zero Key does none of that.
type Key struct {
	signer     ed25519.PrivateKey // age does not prove the sender
	recipients []age.Recipient
	identities []age.Identity
}

const (
	signerPrefix  = "MARS-SIGNING-KEY-"
	maxRecipients = 16
	unencrypted   = "plain" // the ID of the zero Key
)

// NewKey returns the texts of a new restore key and of its writer key.
func NewKey() (restore, writer string, err error) {
	//lint:ignore SA1019 The previous release cannot read a hybrid key, and a node must be able to go back to it.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", err
	}
	_, signer, err := ed25519.GenerateKey(rand.Reader)
	lines := Key{signer: signer, recipients: []age.Recipient{identity.Recipient()}}.WriterText()
	return "# Restore key of a MARS archive. Keep it outside of the cluster: without it, nothing can be restored.\n" +
			lines + identity.String() + "\n",
		"# Writer key of a MARS archive. It encrypts and signs, and cannot decrypt.\n" + lines, err
}

// ParseKey reads the file of a key. Its errors do not quote the file.
func ParseKey(file []byte) (k Key, err error) {
	text, err := input.Text(file)
	if err != nil {
		return Key{}, err
	}
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if seed, err := hex.DecodeString(strings.TrimPrefix(line, signerPrefix)); err == nil && len(seed) == ed25519.SeedSize && k.signer == nil {
			k.signer = ed25519.NewKeyFromSeed(seed)
			//lint:ignore SA1019 All stored keys are X25519 keys.
		} else if recipient, err := age.ParseX25519Recipient(line); err == nil {
			k.recipients = append(k.recipients, recipient)
		} else if identity, err := age.ParseX25519Identity(line); err == nil {
			k.identities = append(k.identities, identity)
		} else if line != "" && line[0] != '#' {
			return Key{}, fmt.Errorf("line %d is no part of a key of marsadm archive key", i+1)
		}
	}
	if k.signer == nil || len(k.recipients) == 0 || len(k.recipients) > maxRecipients {
		return Key{}, fmt.Errorf("a key has a line %s..., and 1 to %d lines age1...; marsadm archive key makes one", signerPrefix, maxRecipients)
	}
	return k, nil
}

// WriterText returns the key without the part that decrypts; "" for the zero Key.
func (k Key) WriterText() string {
	if k.signer == nil {
		return ""
	}
	lines := []string{signerPrefix + hex.EncodeToString(k.signer.Seed())}
	for _, r := range k.recipients {
		lines = append(lines, fmt.Sprint(r))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n") + "\n"
}

// ID names the signer in the names of chains.
func (k Key) ID() string {
	if k.signer == nil {
		return unencrypted
	}
	return hashOf(k.signer.Public().(ed25519.PublicKey))[:8]
}

// Fingerprint differs for keys with other recipients, too.
func (k Key) Fingerprint() string { return hashOf([]byte(k.WriterText())) }

// errWriterKey is the error for reading content with a writer key.
var errWriterKey = errors.New("this is the writer key, which cannot decrypt: give --key restore.key")

func (k Key) decrypts() bool { return k.signer == nil || len(k.identities) > 0 }

// sign returns the signature of a name. The same name always has the same one.
func (k Key) sign(name string) string {
	if k.signer == nil {
		return hashOf([]byte(name))
	}
	return hex.EncodeToString(ed25519.Sign(k.signer, []byte(name)))
}
