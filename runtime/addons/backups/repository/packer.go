package repository

import (
	"context"
	"crypto/cipher"
	"encoding/binary"
	"sync"
)

const (
	// defaultPackSize is the size at which a pack is sent. An interruption loses the packs that are on their way.
	defaultPackSize = 4 << 20
	// packBuffers is how many packs are being filled or sent.
	packBuffers = 3
	// batchBlocks is how many blocks one goroutine compresses.
	batchBlocks = 16
)

// packer compresses and encrypts blocks, and sends them in packs. They stay in the order in which they were added.
type packer struct {
	ctx      context.Context
	fail     context.CancelCauseFunc
	key      Key
	upload   upload
	catalog  *catalog
	packSize int
	send     func(context.Context, pack, []byte) error

	batch   *batch
	queue   []*batch      // being compressed
	pending map[hash]bool // the blocks of these
	open    *openPack
	buffers chan []byte
	running sync.WaitGroup
}

type batch struct {
	hashes []hash
	plain  [batchBlocks][]byte
	packed [batchBlocks][]byte
	done   chan struct{}
}

type openPack struct {
	slot        uint32 // in the catalog
	cipher      cipher.AEAD
	data, index []byte
}

func (p *packer) start(ctx context.Context) {
	p.ctx, p.fail = context.WithCancelCause(ctx)
	p.batch = new(batch)
	p.pending = map[hash]bool{}
	p.buffers = make(chan []byte, packBuffers)
	for range packBuffers {
		p.buffers <- nil
	}
}

// stop abandons what was not flushed.
func (p *packer) stop() {
	p.fail(nil)
	p.running.Wait()
}

// add stores a block unless the catalog has it. Its place is known after settle.
func (p *packer) add(h hash, data []byte) error {
	switch at, known, err := p.catalog.find(h); {
	case err != nil:
		p.fail(err)
	case known:
		p.catalog.packs[at.slot].reused++
	case !p.pending[h]:
		p.pending[h] = true
		b := p.batch
		n := len(b.hashes)
		b.hashes = append(b.hashes, h)
		b.plain[n] = append(b.plain[n][:0], data...)
		if len(b.hashes) == batchBlocks {
			p.submit(2 * workers())
		}
	}
	return context.Cause(p.ctx)
}

// submit starts to compress the batch, and packs earlier ones until only a backlog is left.
func (p *packer) submit(backlog int) {
	b := p.batch
	b.done = make(chan struct{})
	p.running.Go(func() {
		defer close(b.done)
		for i := range b.hashes {
			b.packed[i] = compress(b.packed[i][:0], b.plain[i])
		}
	})
	p.queue = append(p.queue, b)
	p.batch = new(batch)
	for ; len(p.queue) > backlog; p.queue = p.queue[1:] {
		first := p.queue[0]
		<-first.done
		for i, h := range first.hashes {
			p.pack(h, first.packed[i])
		}
		first.hashes = first.hashes[:0]
		p.batch = first
	}
}

func (p *packer) pack(h hash, packed []byte) {
	if p.open == nil {
		name := pack{upload: p.upload, id: packID(randomID() | 1)}
		p.open = &openPack{slot: p.catalog.addNew(name), cipher: p.key.cipher(name.id.purpose()), data: <-p.buffers}
		if p.open.data == nil {
			p.open.data = make([]byte, 0, p.packSize+2*blockSize)
		}
	}
	o := p.open
	size := uint32(len(packed) + sealOverhead)
	o.data = o.cipher.Seal(o.data, nil, packed, blockPlace(p.catalog.packs[o.slot].blocks))
	o.index = binary.BigEndian.AppendUint32(append(o.index, h[:]...), size)
	p.catalog.addBlock(o.slot, h)
	delete(p.pending, h)
	if len(o.data)+len(o.index) >= p.packSize {
		p.closePack()
	}
}

func (p *packer) closePack() {
	o := p.open
	p.open = nil
	data := o.cipher.Seal(o.data, nil, o.index, indexPlace)
	p.catalog.packs[o.slot].size = uint32(len(data))
	name := p.catalog.packs[o.slot].pack
	if err := p.catalog.complete(o.slot, data[name.indexOffset():]); err != nil {
		p.fail(err)
	}
	p.running.Go(func() {
		if err := p.send(p.ctx, name, data); err != nil {
			p.fail(err)
		}
		p.buffers <- data[:0]
	})
}

// settle gives every block its place. The last pack stays open.
func (p *packer) settle() { p.submit(0) }

// flush waits until every block is on the target.
func (p *packer) flush() error {
	p.settle()
	if p.open != nil {
		p.closePack()
	}
	p.running.Wait()
	return context.Cause(p.ctx)
}
