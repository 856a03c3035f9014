package pool

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/format/conf"
	"mars/internal/format/schema"
)

func TestSpecs(t *testing.T) {
	list, err := conf.AppendPools(nil, " a  site=x dir=/p/ limit=2G rack=1,b lvm=vg, c thin=vg/t,")
	if got := fmt.Sprint(list); err != nil || got != "[a dir=/p limit=2G rack=1 site=x b lvm=vg c thin=vg/t]" {
		t.Errorf("%s, %v", got, err)
	}
	long := "=" + strings.Repeat("x", 60)
	for _, text := range []string{
		"a", "dir=/p", "a/b dir=/p", "a dir=p", "a dir=", "a lvm=-f", "a lvm=vg/t", "a thin=vg", "a thin=vg/t/u",
		"a dir=/p lvm=vg", "a dir=/p limit=100", "a dir=/p limit=x", "a dir=/p site", "a dir=/p k=1 k=2",
		"a dir=/p, a dir=/q", "a dir=/p, b dir=/p/", "a dir=/p k" + long + " l" + long + " m" + long + " n" + long,
	} {
		if list, err := conf.AppendPools(nil, text); err == nil {
			t.Errorf("%q is accepted as %v", text, list)
		}
	}
}

func TestNames(t *testing.T) {
	id := NewID()
	for name, valid := range map[Name]bool{
		{"r-0", id, "", ""}: true, {"r0", id, "wal", "7k"}: true,
		{"r0", "", "", ""}: false, {"r0", id, "wal", ""}: false, {"r0", id, "a.b", "c"}: false,
		{"r0", "/../mars.r0." + id, "", ""}: false, {"r0", id + ".wal.a", "", ""}: false,
	} {
		if name.Valid() != valid {
			t.Errorf("%q: valid is %v", name, !valid)
		}
	}
}

func TestChoose(t *testing.T) {
	offer := func(host, name string, free int64, site string) Offer {
		return Offer{Host: host, Name: name, PoolState: schema.PoolState{Free: free << 20, Labels: map[string]string{"site": site}}}
	}
	offers := []Offer{
		offer("a", "ssd", 9, "east"), offer("a", "san", 2, "north"), offer("b", "ssd", 8, "east"),
		offer("c", "ssd", 5, "west"), offer("d", "ssd", 6, ""),
		{Host: "e", Name: "ssd", PoolState: schema.PoolState{Free: 1 << 40, Problem: "broken"}},
		{Host: "f", Name: "ssd", PoolState: schema.PoolState{Free: 1 << 40}, Evacuated: true},
	}
	hosts := strings.Fields
	for _, tt := range []struct {
		q    Request
		want string // the choice, or a part of the error
	}{
		{Request{Copies: 2}, "[a/ssd b/ssd]"},
		{Request{Copies: 3, Nodes: hosts("c"), Preferred: hosts("x e d c")}, "[c/ssd d/ssd a/ssd]"},
		{Request{Copies: 2, Allowed: hosts("c d"), Preferred: hosts("a")}, "[d/ssd c/ssd]"},
		{Request{Copies: 1, Pool: "san"}, "[a/san]"},
		{Request{Copies: 2, Pool: "ssd", Spread: "site"}, "[a/ssd c/ssd]"},
		{Request{Copies: 3, Spread: "site"}, "[a/san b/ssd c/ssd]"},
		{Request{Copies: 1, Pool: "ssd", Spread: "site", Taken: hosts("east")}, "[c/ssd]"},
		{Request{Copies: 1, Size: 9 << 20}, "[a/ssd]"},
		{Request{Copies: 2, Size: 9 << 20}, "pool ssd on b: 8M free"},
		{Request{Copies: 4, Spread: "site"}, "pool ssd on d: no label site"},
		{Request{Copies: 2, Pool: "ssd", Spread: "site", Nodes: hosts("a b")}, "b has no pool ssd"},
		{Request{Copies: 1, Nodes: hosts("e")}, "broken"},
		{Request{Copies: 5}, "only 4 of 5"},
		{Request{Copies: 2, OrEvacuated: true, Preferred: hosts("f")}, "[a/ssd b/ssd]"},
		{Request{Copies: 5, OrEvacuated: true}, "c/ssd f/ssd]"},
	} {
		list, err := Choose(offers, tt.q)
		var chosen []string
		for _, o := range list {
			chosen = append(chosen, o.Host+"/"+o.Name)
		}
		if got := fmt.Sprint(chosen, err); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: %s, want %s", tt.q, got, tt.want)
		}
	}
}

// The pool on a has the higher limit, and is chosen unless its state speaks against it.
func TestChooseByState(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*Offer, *Request)
		want   string
	}{
		"no change":              {func(*Offer, *Request) {}, "a"},
		"room only for the data": {func(o *Offer, _ *Request) { o.Backing = 6 }, "b"},
		"... and named":          {func(o *Offer, q *Request) { o.Backing, q.Nodes = 6, []string{"a"} }, "a"},
		"no room, and named":     {func(o *Offer, q *Request) { o.Backing, q.Nodes = 4, []string{"a"} }, ""},
		"other data will arrive": {func(o *Offer, _ *Request) { o.Arriving = 16 }, "b"},
		"other disks can grow":   {func(o *Offer, _ *Request) { o.Reserve = 16 }, "b"},
		"evacuated":              {func(o *Offer, q *Request) { o.Evacuated, q.Preferred = true, []string{"a"} }, "b"},
		"evacuated, and named":   {func(o *Offer, q *Request) { o.Evacuated, q.Nodes = true, []string{"a"} }, "a"},
		"LVM reserves the name":  {func(o *Offer, _ *Request) { o.Kind = conf.ThinPool }, "b"},
	} {
		offers := []Offer{
			{Host: "a", PoolState: schema.PoolState{Kind: conf.DirPool, Free: 100, Backing: 20}},
			{Host: "b", PoolState: schema.PoolState{Kind: conf.DirPool, Free: 50, Backing: 20}},
		}
		q := Request{Copies: 1, Size: 10, Data: 5, Names: []string{"web_cdata"}}
		tt.change(&offers[0], &q)
		if list, err := Choose(offers, q); (err != nil) != (tt.want == "") || (err == nil && list[0].Host != tt.want) {
			t.Errorf("%s: %v, %v, want %q", name, list, err, tt.want)
		}
	}
}
