//go:build e2e

package services

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
	"testing"
)

// planted has the kind of each secret, by its text.
type planted map[string]string

// add returns a new secret.
func (p planted) add(kind string) string {
	secret := rand.Text()
	p[secret] = kind
	return secret
}

// pieceLength is how much of a secret counts as a leak, because messages get shortened.
const pieceLength = 18

// findIn returns the kinds of the secrets that a text has in any form, each with its surroundings.
func (p planted) findIn(text string) map[string]string {
	const surroundings = 150
	found := map[string]string{}
	lower := strings.ToLower(strings.ToValidUTF8(text, "?"))
	for secret, kind := range p {
		for _, form := range formsOf(secret) {
			if i := strings.Index(lower, strings.ToLower(form)); i >= 0 {
				found[kind] = lower[max(0, i-surroundings):min(len(lower), i+surroundings)]
			}
		}
	}
	return found
}

// formsOf returns the middle and the end of a secret in plain, hex and base64 form. The beginning of a key tells only
// its type. A secret that is itself encoded also counts in the forms of its bytes.
func formsOf(secret string) (forms []string) {
	values := []string{secret}
	for _, decode := range []func(string) ([]byte, error){hex.DecodeString, base64.StdEncoding.DecodeString} {
		if raw, err := decode(secret); err == nil {
			values = append(values, string(raw))
		}
	}
	for _, value := range values {
		spare := max(0, len(value)-pieceLength)
		for _, start := range []int{spare / 2, spare} {
			piece := value[start:min(len(value), start+pieceLength)]
			forms = slices.Concat(forms, []string{piece, hex.EncodeToString([]byte(piece))}, base64Forms(piece))
		}
	}
	return forms
}

// base64Forms returns what a text looks like at each offset within encoded data.
func base64Forms(text string) (forms []string) {
	const group = 3
	for offset := range group {
		whole := text[offset:]
		whole = whole[:len(whole)/group*group]
		forms = append(forms, base64.StdEncoding.EncodeToString([]byte(whole)), base64.URLEncoding.EncodeToString([]byte(whole)))
	}
	return forms
}

func TestSearchFindsEncodedSecrets(t *testing.T) {
	const bytes = "\xfb\xff\xfe a key of 32 bytes, not text."
	secrets := planted{hex.EncodeToString([]byte(bytes)): "key"}
	word := secrets.add("word")
	for kind, value := range map[string]string{"key": bytes, "word": word} {
		for _, prefix := range []string{"", "u", "u:"} {
			data := []byte(prefix + value + "!")
			for _, leak := range []string{
				strings.ToUpper(hex.EncodeToString(data)), base64.StdEncoding.EncodeToString(data), base64.RawURLEncoding.EncodeToString(data),
			} {
				if found := secrets.findIn("said " + leak); len(found) != 1 || found[kind] == "" {
					t.Errorf("the search for the %s in %s finds %q", kind, leak, found)
				}
			}
		}
	}
	if found := secrets.findIn("said " + word[4:] + " and " + rand.Text()); len(found) != 1 {
		t.Errorf("the search for a shortened word finds %q", found)
	}
}
