package conf

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"mars/internal/format/input"
)

// Addresses has the virtual IP of a service with its prefix length, by site. It has either sites or AllSites.
type Addresses map[string]netip.Prefix

// AllSites is the key of an address that does not depend on the site.
const AllSites = ""

var plainSite = input.Pattern(`^\w[\w.-]*$`)

// ParseAddresses reads ADDRESS/BITS, or a list of SITE=ADDRESS/BITS. An empty text gives nil.
func ParseAddresses(text string) (Addresses, error) {
	words := input.Words(text)
	if len(words) == 0 {
		return nil, nil
	}
	bySite := Addresses{}
	for _, word := range words {
		site, address, hasSite := strings.Cut(word, "=")
		switch {
		case !hasSite && len(words) > 1:
			return nil, errors.New("each of several addresses needs its site, as in east=192.0.2.10/24")
		case !hasSite:
			site = AllSites
			address = word
		case !plainSite().MatchString(site):
			return nil, fmt.Errorf("%q is no name of a site", site)
		case bySite[site].IsValid():
			return nil, fmt.Errorf("the site %s has two addresses", site)
		}
		prefix, err := parseAddress(address)
		if err != nil {
			return nil, err
		}
		bySite[site] = prefix
	}
	return bySite, nil
}

func parseAddress(text string) (netip.Prefix, error) {
	prefix, err := netip.ParsePrefix(text)
	if err != nil || prefix.Bits() == 0 {
		return prefix, fmt.Errorf("%q is not an IP address with a prefix length, like 192.0.2.10/24", text)
	}
	addr := prefix.Addr()
	hasReservedEnds := prefix.Bits() < addr.BitLen()-1
	isNetwork := prefix == prefix.Masked()
	isBroadcast := addr.Is4() && !prefix.Contains(addr.Next())
	if !addr.IsGlobalUnicast() || addr.Is4In6() || (hasReservedEnds && (isNetwork || isBroadcast)) {
		return prefix, fmt.Errorf("%s is no address at which clients can reach a host", text)
	}
	return prefix, nil
}

// At returns the address for a site, and whether there is one.
func (a Addresses) At(site string) (netip.Prefix, bool) {
	if prefix, ok := a[site]; ok {
		return prefix, true
	}
	prefix, ok := a[AllSites]
	return prefix, ok
}

// String returns the text that ParseAddresses reads.
func (a Addresses) String() string {
	var words []string
	for _, site := range slices.Sorted(maps.Keys(a)) {
		words = append(words, strings.TrimPrefix(site+"="+a[site].String(), "="))
	}
	return strings.Join(words, " ")
}
