package disk

import "mars/device/internal/request"

// probePlaces is how many blocks of each disk Probe tries.
const probePlaces = 8

// Probe tells a failed disk from one with bad sectors. It returns an error if a disk of d hangs, or can read none of
// several blocks that are spread over it.
func (d *Disk) Probe() error {
	for _, b := range d.disks() {
		if !d.acquire(b) {
			continue
		}
		err := b.probe()
		d.release(b)
		if err != nil {
			return err
		}
	}
	return d.Hang()
}

func (d *backing) probe() (err error) {
	block := make([]byte, directAlign)
	size := d.Size()
	failed, next := 0, int64(0)
	for i := range int64(probePlaces) {
		off := max(next, size/probePlaces*i)
		if !d.hidesHoles() && off < size {
			if n, state := d.state(off, size); state&request.StateHole != 0 {
				off += n // a hole is read without the disk
			}
		}
		off -= off % directAlign
		next = off + directAlign
		if next > size {
			break
		}
		if _, err = d.readDirect(block, off); err == nil {
			return nil
		}
		failed++
	}
	if failed < 2 {
		return nil
	}
	return err
}
