package conf

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"mars/internal/format/input"
	"mars/internal/sys/lists"
)

// This file reads the settings that tell marsd where to send notifications.
//
// A URL is a secret. No error of this package contains one, and a Destination prints as its name.

// The names of the settings of marsd, and of the options of marsadm setup.
const (
	NotifySetting      = "notify"
	HeartbeatSetting   = "notify-heartbeat"
	NotifyDelaySetting = "notify-delay"
	NotifyProxySetting = "notify-proxy"
)

// DefaultNotifyDelay is how long a problem has to last before it is announced.
const DefaultNotifyDelay = time.Minute

// maxDestinations bounds the memory and the files of one node.
const maxDestinations = 16

// IsSecret reports whether the value of a setting or of an option can contain a URL, and so must not be shown.
func IsSecret(name string) bool {
	return name == NotifySetting || name == HeartbeatSetting || name == NotifyProxySetting
}

// looseURL matches a URL, also one that lacks its scheme.
var looseURL = input.Pattern(`://|(^|[\s"'@])[\w-]+(\.[\w-]+)+(:\d+)?/`)

// MayHaveURL reports whether a text can contain a URL that was put in the wrong place. An error must not quote it.
func MayHaveURL(text string) bool { return looseURL().MatchString(text) }

// DestinationKind tells how a destination is reached.
type DestinationKind string

// The kinds.
const (
	Mail      DestinationKind = "mail"
	Webhook   DestinationKind = "url"
	Program   DestinationKind = "program"
	Heartbeat DestinationKind = "heartbeat" // a URL that gets a request while all is well
)

// Destination is one word of the settings.
type Destination struct {
	Kind DestinationKind
	ID   string // the same on all nodes that have this destination
	word string
}

const mailPrefix = "mailto:"

// mailAddress leaves out the options, files and pipes that some versions of sendmail accept instead of an address.
var mailAddress = input.Pattern(`^[A-Za-z0-9_][A-Za-z0-9._+=%'-]{0,63}(@[A-Za-z0-9][A-Za-z0-9.-]{0,252})?$`)

// maxWord bounds the length of a destination.
const maxWord = 2048

// errHash refuses a #, because a client does not send what follows it in a URL.
var errHash = errors.New("contains #: write %23 in a URL, and put a blank before a comment")

// separatingSemicolon matches a semicolon that was meant to end a destination.
var separatingSemicolon = input.Pattern(`;($|mailto:|https?://|/)`)

func parse(word string) (DestinationKind, error) {
	switch {
	case len(word) > maxWord:
		return "", fmt.Errorf("is longer than %d bytes", maxWord)
	case strings.Contains(word, "#"):
		return "", errHash
	case strings.ContainsFunc(word, isForbidden):
		return "", errors.New("contains a blank, a control character or a double quote")
	case separatingSemicolon().MatchString(word):
		return "", errors.New("has a semicolon after it: separate destinations with blanks, and write %3B in a URL")
	case strings.HasPrefix(word, mailPrefix):
		if !mailAddress().MatchString(strings.TrimPrefix(word, mailPrefix)) {
			return "", errors.New("is not one mail address, like mailto:ops@example.org")
		}
		return Mail, nil
	case filepath.IsAbs(word):
		return Program, nil
	}
	u, err := url.Parse(word)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" {
		return "", errors.New("is not mailto:ADDRESS, an HTTP or HTTPS URL, or the absolute path of a program")
	}
	return Webhook, nil
}

// isForbidden matches what a line of the settings file cannot hold.
func isForbidden(r rune) bool {
	return !unicode.IsPrint(r) || r == unicode.ReplacementChar || strings.ContainsRune(` "`, r)
}

// ParseDestinations reads the words of the setting notify, and the heartbeat URL unless that is empty. It drops repetitions.
func ParseDestinations(words []string, heartbeat string) (list []Destination, err error) {
	for i, word := range words {
		kind, err := parse(word)
		if err != nil {
			return nil, fmt.Errorf("destination %d %w", i+1, err)
		}
		if slices.Contains(words[:i], word) {
			continue
		}
		if len(list) == maxDestinations {
			return nil, fmt.Errorf("there are more than %d destinations", maxDestinations)
		}
		list = append(list, newDestination(kind, word))
	}
	if heartbeat == "" {
		return list, nil
	}
	kind, err := parse(heartbeat)
	if errors.Is(err, errHash) {
		return nil, fmt.Errorf("the heartbeat %w", err)
	}
	if kind != Webhook {
		return nil, errors.New("the heartbeat is not one HTTP or HTTPS URL")
	}
	return append(list, newDestination(Heartbeat, heartbeat)), nil
}

// The ID is published. It is short and slow to compute, so that it is of little use for guessing a password in a URL.
const (
	idBytes  = 4
	idRounds = 20_000
)

func newDestination(kind DestinationKind, word string) Destination {
	key, _ := pbkdf2.Key(sha256.New, word, []byte("mars notify 1 "+kind), idRounds, sha256.Size) // the parameters are valid
	return Destination{Kind: kind, ID: hex.EncodeToString(key[:idBytes]), word: word}
}

// Word returns the destination as the settings have it. That can be a secret.
func (d Destination) Word() string { return d.word }

// Address returns the mail address, the URL or the path. That can be a secret.
func (d Destination) Address() string { return strings.TrimPrefix(d.word, mailPrefix) }

// IsURL reports whether the destination is a secret.
func (d Destination) IsURL() bool { return d.Kind == Webhook || d.Kind == Heartbeat }

// String returns a name that may be shown. Even the host of a URL can be secret.
func (d Destination) String() string {
	if d.IsURL() {
		return string(d.Kind) + ":" + d.ID
	}
	return d.word
}

// DestinationNames returns the names of destinations, with blanks between.
func DestinationNames(list []Destination) string {
	return strings.Join(lists.Map(list, Destination.String), " ")
}

// beginsDestination matches the text after a comma that ends a URL, also a mail address without its prefix.
var beginsDestination = input.Pattern(`^(mailto:|https?://|/|$|[^/=]*@)`)

// SplitDestinations returns the words of a value. Blanks and commas separate them, but a URL can contain a comma.
func SplitDestinations(value string) (words []string) {
	for field := range strings.FieldsSeq(value) {
		inURL := false
		for part := range strings.SplitSeq(field, ",") {
			if inURL && !beginsDestination().MatchString(part) {
				words[len(words)-1] += "," + part
				continue
			}
			inURL = strings.Contains(part, "://")
			if part != "" {
				words = append(words, part)
			}
		}
	}
	return words
}
