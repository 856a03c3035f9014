package spindle

import "bytes"

const (
	pageSize = 4096
	trimStep = 32 // zeros are left out in pieces of this size
)

// content has the bytes of a file by the numbers of their pages. Zeros at both ends of a page take no memory, so a log
// whose payloads are zeros costs little more than its headers.
type content map[int64]page

// page has data at offset from, and zeros around it.
type page struct {
	from int
	data []byte
}

func (c content) load(number int64, to *[pageSize]byte) {
	clear(to[:])
	stored := c[number]
	copy(to[stored.from:], stored.data)
}

func (c content) store(number int64, whole *[pageSize]byte) {
	var zeros [pageSize]byte
	if *whole == zeros {
		delete(c, number)
		return
	}
	data := whole[:]
	for bytes.HasPrefix(data, zeros[:trimStep]) {
		data = data[trimStep:]
	}
	from := pageSize - len(data)
	for bytes.HasSuffix(data, zeros[:trimStep]) {
		data = data[:len(data)-trimStep]
	}
	c[number] = page{from, append([]byte(nil), data...)}
}

func (c content) read(p []byte, off int64) {
	var whole [pageSize]byte
	for len(p) > 0 {
		c.load(off/pageSize, &whole)
		n := copy(p, whole[off%pageSize:])
		p = p[n:]
		off += int64(n)
	}
}

func (c content) write(p []byte, off int64) {
	var whole [pageSize]byte
	for len(p) > 0 {
		c.load(off/pageSize, &whole)
		n := copy(whole[off%pageSize:], p)
		c.store(off/pageSize, &whole)
		p = p[n:]
		off += int64(n)
	}
}

// truncate makes everything from size on read as zeros.
func (c content) truncate(size int64) {
	c.write(make([]byte, pageSize-size%pageSize), size)
	for number := range c {
		if number > size/pageSize {
			delete(c, number)
		}
	}
}
