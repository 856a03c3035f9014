package trust

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"

	"mars/internal/format/schema"
)

// Token lets one node join, and tells it the key of the member that has invited it.
type Token struct {
	Password string
	Key      string
}

// passwordLength is the least length of rand.Text.
const passwordLength = 26

// NewToken returns a token of the member with that key.
func NewToken(key string) Token { return Token{strings.ToLower(rand.Text()), key} }

// ParseToken reads the result of Token.String.
func ParseToken(text string) (t Token, err error) {
	t.Password, t.Key, _ = strings.Cut(strings.TrimSpace(text), ".")
	if len(t.Password) < passwordLength || strings.ContainsAny(t.Password, " \t\n") || schema.CheckKey(t.Key) != nil {
		return Token{}, errors.New("the token is incomplete: it has 26 characters, a dot, and 52 characters")
	}
	return t, nil
}

func (t Token) String() string { return t.Password + "." + t.Key }

// Digest returns what an invitation stores of a password.
func Digest(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}
