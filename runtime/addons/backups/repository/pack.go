package repository

import (
	"context"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"unique"
)

const (
	indexEntrySize = sha256.Size + 4
	// maxPackSize is the largest pack that a reader accepts.
	maxPackSize = 64 << 20
	// decodeRoom lets zstd take its fast path, which writes beyond the end of a block.
	decodeRoom = blockSize + 64
)

// indexPlace is authenticated with the index of a pack, and blockPlace with a block.
var indexPlace = []byte("index")

func blockPlace(number uint32) []byte { return binary.BigEndian.AppendUint32(nil, number) }

func (id packID) purpose() string { return fmt.Sprintf("pack %016x", id) }

func (p pack) indexSize() int64 { return int64(p.blocks)*indexEntrySize + sealOverhead }

func (p pack) indexOffset() int64 { return int64(p.size) - p.indexSize() }

// packList is a list of packs in little memory. The manifests of a series name mostly the same ones.
type packList []unique.Handle[pack]

func listOf(packs []pack) packList {
	l := make(packList, len(packs))
	for i, p := range packs {
		l[i] = unique.Make(p)
	}
	return l
}

func (l packList) all() []pack {
	packs := make([]pack, len(l))
	for i, p := range l {
		packs[i] = p.Value()
	}
	return packs
}

// MarshalJSON implements json.Marshaler.
func (l packList) MarshalJSON() ([]byte, error) { return json.Marshal(l.all()) }

// UnmarshalJSON implements json.Unmarshaler.
func (l *packList) UnmarshalJSON(text []byte) error {
	var packs []pack
	err := json.Unmarshal(text, &packs)
	*l = listOf(packs)
	return err
}

// packIndex says where the blocks of a pack are.
type packIndex struct {
	pack
	object  string
	cipher  cipher.AEAD
	offsets []uint32 // of each block, and of the end of the last
	hashes  []hash
}

func (f *folder) getIndex(ctx context.Context, p pack) ([]byte, error) {
	return f.get(ctx, f.pack(p), p.indexOffset(), p.indexSize())
}

func (f *folder) openIndex(p pack, sealed []byte) (*packIndex, error) {
	x := &packIndex{pack: p, object: f.pack(p), cipher: f.key.cipher(p.id.purpose())}
	plain, err := x.cipher.Open(nil, nil, sealed, indexPlace)
	if err != nil || int64(len(sealed)) != p.indexSize() {
		return nil, damaged(x.object)
	}
	x.hashes = make([]hash, p.blocks)
	x.offsets = make([]uint32, p.blocks+1)
	var end int64
	for i := range x.hashes {
		entry := plain[i*indexEntrySize:]
		end += int64(binary.BigEndian.Uint32(entry[sha256.Size:]))
		x.hashes[i] = hash(entry)
		x.offsets[i+1] = uint32(end)
	}
	if end != p.indexOffset() {
		return nil, damaged(x.object)
	}
	return x, nil
}

// blockOpener has the buffers to open one block after another.
type blockOpener struct{ packed, plain [decodeRoom]byte }

// open returns a block from a part of its pack that begins at an offset. The result is valid until the next call.
func (o *blockOpener) open(x *packIndex, number uint32, part []byte, offset uint32) ([]byte, error) {
	sealed := part[x.offsets[number]-offset : x.offsets[number+1]-offset]
	data, err := x.cipher.Open(o.packed[:0], nil, sealed, blockPlace(number))
	if err == nil {
		data, err = decompress(blockDecoder(), o.plain[:], data)
	}
	if err != nil || len(data) == 0 || len(data) > blockSize {
		return nil, damaged(x.object)
	}
	return data, nil
}
