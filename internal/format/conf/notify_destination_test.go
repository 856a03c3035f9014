package conf

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestSplit(t *testing.T) {
	for value, want := range map[string][]string{
		"":                                     nil,
		"mailto:a@b, mailto:c,/bin/x":          {"mailto:a@b", "mailto:c", "/bin/x"},
		"https://h/x?tag=a,b,https://g/y,":     {"https://h/x?tag=a,b", "https://g/y"},
		"mailto:a@b,c@d  https://h/x,/bin/x\t": {"mailto:a@b", "c@d", "https://h/x", "/bin/x"},
	} {
		if got := SplitDestinations(value); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", value, got, want)
		}
	}
}

func TestParseRefusesWithoutTheWord(t *testing.T) {
	for _, word := range []string{"hidden", "hidden@example.org", "mailto:-hidden", "mailto:|hidden", "mailto:/hidden",
		"mailto:a@b\nBcc:hidden", "mailto:a@b?cc=hidden", "ftp://h/hidden", "https:///hidden", "https://h:port/hidden",
		"https://h/%zzhidden", "https://h/hidden#x", `https://h/"hidden`, "/bin/hidden x", "./hidden",
		"https://h/hidden" + strings.Repeat("x", maxWord)} {
		for _, err := range []error{second(ParseDestinations([]string{word}, "")), second(ParseDestinations(nil, word))} {
			if err == nil || strings.Contains(err.Error(), "hidden") {
				t.Errorf("%q: %v", word, err)
			}
		}
	}
	if _, err := ParseDestinations(nil, "mailto:root"); err == nil {
		t.Error("a mail address is accepted as the heartbeat")
	}
}

func second[T any](_ T, err error) error { return err }

func TestNamesHideURLs(t *testing.T) {
	const url = "https://user:hidden@hidden.example/hidden"
	list, err := ParseDestinations([]string{"mailto:root", url, "/bin/true", url}, url)
	if err != nil {
		t.Fatal(err)
	}
	if text := fmt.Sprintf("%v %+v", list, list); strings.Contains(text, "hidden") {
		t.Errorf("a URL is printed: %s", text)
	}
	// Nodes of all releases have to agree on the IDs.
	if got, want := DestinationNames(list), "mailto:root url:dd77d572 /bin/true heartbeat:d01eda61"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
