package raftstore

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const (
	magic         = "MVOT"
	formatVersion = 1
	headerSize    = 20
	maxBody       = 64 << 20
)

var (
	errDamaged = errors.New("damaged frame")
	errVersion = errors.New("unknown version of the format")

	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// greeting identifies the store of a voter.
type greeting struct {
	ID      uint64            `json:",omitempty"` // in Raft; 0: the node has no voter
	Origin  uint64            `json:",omitempty"` // see table
	Serials map[uint64]uint64 `json:",omitempty"` // by Raft ID, the last frame that a store is known to have synced
}

// frame is the unit of connections and of the store.
type frame struct {
	Group int64 `json:",omitempty"`
	greeting
	news
	Call   *call   `json:",omitempty"`
	Answer *answer `json:",omitempty"`
	raft   *pb.Message
}

func (f frame) serial() uint64 { return f.Serials[f.ID] }

func (f frame) encode() []byte {
	text, _ := json.Marshal(f) // neither can fail for these types
	message, _ := proto.Marshal(f.raft)
	b := append(make([]byte, 0, headerSize+len(text)+len(message)), magic...)
	for _, n := range []int{0, formatVersion, len(text), len(message)} {
		b = binary.LittleEndian.AppendUint32(b, uint32(n))
	}
	b = append(append(b, text...), message...)
	binary.LittleEndian.PutUint32(b[4:], crc32.Checksum(b[8:], castagnoli))
	return b
}

// readFrame returns the next frame and its size in bytes.
func readFrame(r io.Reader) (f frame, size int64, err error) {
	var header [headerSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return f, 0, err
	}
	field := func(at int) int64 { return int64(binary.LittleEndian.Uint32(header[at:])) }
	text, length := field(12), field(12)+field(16)
	if string(header[:4]) != magic || length > maxBody {
		return f, 0, errDamaged
	}
	var buffer bytes.Buffer // grows only with what arrives
	if _, err := io.CopyN(&buffer, r, length); err != nil {
		return f, 0, err
	}
	body := buffer.Bytes()
	switch {
	case int64(crc32.Update(crc32.Checksum(header[8:], castagnoli), castagnoli, body)) != field(4):
		return f, 0, errDamaged
	case field(8) != formatVersion:
		return f, 0, errVersion
	case length > text:
		f.raft = new(pb.Message)
		err = proto.Unmarshal(body[text:], f.raft)
	}
	err = errors.Join(err, json.Unmarshal(body[:text], &f))
	return f, headerSize + length, err
}
