package blocks

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
)

// Overlap is a file that two trees have at the same path, with the same data in some places.
type Overlap struct {
	Path string
	Size int64
	// Whole is set if the two have the same content and metadata.
	Whole bool
	// Ranges are the start and end of each place, in order. They leave out holes.
	Ranges [][2]int64
}

// Bytes returns the size of the common data.
func (f Overlap) Bytes() (sum int64) {
	for _, r := range f.Ranges {
		sum += r[1] - r[0]
	}
	return sum
}

// CommonFiles returns what a directory has in common with the tree of the Sender at the other end of conn. It takes
// the traffic of a round, but stores nothing, and pauses no writer.
func CommonFiles(ctx context.Context, conn io.ReadWriter, dir string) (common []Overlap, _ error) {
	if err := greet(conn); err != nil {
		return nil, err
	}
	var key Key
	_, _ = rand.Read(key[:]) // it never fails
	ours, err := scan(ctx, dir, key, false)
	if err != nil {
		return nil, err
	}
	theirs, err := fetchIndex(conn, key, ours)
	if err != nil {
		return nil, err
	}
	other := theirs.cursor()
	for _, e := range ours.Entries {
		same := other.find(e.Path)
		if same == nil || !e.HasData() || !same.HasData() {
			continue
		}
		f := Overlap{Path: e.Path, Size: e.Size, Whole: e.sameContent(same)}
		if f.Ranges, err = commonRanges(e, same); err != nil {
			return nil, err
		}
		if f.Whole || len(f.Ranges) > 0 {
			common = append(common, f)
		}
	}
	return common, nil
}

func commonRanges(ours, theirs *Entry) (all [][2]int64, _ error) {
	var reader groupReader
	other := group{number: -1}
	err := ours.Blocks.Each(func(n int64, h Hash) (err error) {
		if other.number != n/groupBlocks {
			other, err = reader.read(theirs.Blocks, n/groupBlocks)
		}
		start, end := n*Size, min((n+1)*Size, ours.Size)
		switch last := len(all) - 1; {
		case err != nil, other.hashes[n%groupBlocks] != h:
		case last >= 0 && all[last][1] == start:
			all[last][1] = end
		default:
			all = append(all, [2]int64{start, end})
		}
		return err
	})
	return all, err
}

// fetchIndex asks for a round from a base, and drops its blocks.
func fetchIndex(conn io.ReadWriter, key Key, base *Index) (*Index, error) {
	digest, err := base.digestFor(false)
	if err != nil {
		return nil, err
	}
	c := &receiver{in: &frameReader{in: conn}, out: newFrameWriter(conn)}
	c.Live, c.notes.Key, c.notes.Index.Digest = true, key, digest
	for err = c.sendRequest(&Index{}); err == nil; {
		kind, m, failed := c.in.get()
		if failed != nil {
			return nil, failed
		}
		switch kind {
		case frameBlock, frameDrop:
		case frameMiss:
			err = c.sendIndex(base)
		case frameError:
			err = parseError(m)
		case frameResult:
			return c.readResult(base, parseHash(m))
		default:
			err = fmt.Errorf("%w: a frame of kind %q", errInvalid, kind)
		}
	}
	return nil, err
}

// readResult returns the sender's index, which has a digest.
func (c *receiver) readResult(base *Index, digest Hash) (*Index, error) {
	if digest == c.notes.Index.Digest {
		return base, nil
	}
	index, err := readDelta(c.in, base)
	if err != nil {
		return nil, err
	}
	return index, errors.Join(index.checkDigest(digest, errInvalid), index.validate())
}
