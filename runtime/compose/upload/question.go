package upload

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io/fs"
	"math/bits"
	"strings"
)

// A Summary has a checksum for each of some buckets, over which the files of an index are spread by their paths. With
// it, a client finds out which files it has to describe to a node that knows an earlier version.
type Summary []uint64

// filesPerBucket makes a summary cost half a byte for each file, and a changed file about a kilobyte.
const filesPerBucket = 16

// Summary returns the summary of the paths and contents in an index.
func (x Index) Summary() Summary {
	return x.summarize(1 << bits.Len(uint(len(x)/filesPerBucket)))
}

func (x Index) summarize(buckets int) Summary {
	s := make(Summary, buckets)
	for name, f := range x {
		record := binary.BigEndian.AppendUint32(f.Content.Sum[:], uint32(f.Content.Kind))
		sum := sha256.Sum256(append(record, name...))
		s[s.bucketOf(name)] += binary.BigEndian.Uint64(sum[:])
	}
	return s
}

func (s Summary) bucketOf(name string) uint32 {
	sum := sha256.Sum256([]byte(name))
	return binary.BigEndian.Uint32(sum[:]) % uint32(len(s))
}

// Question asks a node whether it can merge a version of a directory.
type Question struct {
	Summary Summary
	// Files are those of the buckets that the node has asked for.
	Files map[string]Content
	// Resolution, if set, is what the merge of this version is to do about its conflicts.
	Resolution Resolution
}

// Answer has either buckets, for which the Question has to be repeated, or the result.
type Answer struct {
	Buckets []uint32
	// Conflicts are the first files that both sides have changed, and Count is the number of all.
	Conflicts []string
	Count     int
	// Removals is the number of files that would be removed, if those are most of the last upload.
	Removals int
	// HasNoBase says that the node does not know what was uploaded before. Every difference is a conflict then.
	HasNoBase bool
}

// Resolution says which side wins where both have changed a file.
type Resolution string

// The values of Resolution.
const (
	Refuse    Resolution = ""
	Keep      Resolution = "keep"      // what tasks have written
	Overwrite Resolution = "overwrite" // with the uploaded file
)

// Compare finds the conflicts of an index with a volume, whose node it asks.
func (x Index) Compare(r Resolution, ask func(Question) (Answer, error)) (Answer, error) {
	q := Question{Summary: x.Summary(), Files: map[string]Content{}, Resolution: r}
	asked := map[uint32]bool{}
	for {
		a, err := ask(q)
		if err != nil || len(a.Buckets) == 0 {
			return a, err
		}
		known := len(asked)
		for _, bucket := range a.Buckets {
			asked[bucket] = true
		}
		if len(asked) == known {
			return a, fmt.Errorf("the node asks again for %d files that it has got", len(q.Files))
		}
		for name, f := range x {
			if asked[q.Summary.bucketOf(name)] {
				q.Files[name] = f.Content
			}
		}
	}
}

// complete returns the index that a question is about, with the help of an earlier one, or else the buckets that it lacks.
// The index has no modes and owners.
func (q Question) complete(base Index) (next Index, lacking []uint32, _ error) {
	if len(q.Summary) == 0 || len(q.Summary) > Large.Entries || len(q.Files) > Large.Entries+1 {
		return nil, nil, fmt.Errorf("%w: it has %d files in %d buckets", ErrInvalid, len(q.Files), len(q.Summary))
	}
	next, before := Index{}, base.summarize(len(q.Summary))
	for name, f := range base {
		if bucket := before.bucketOf(name); before[bucket] == q.Summary[bucket] {
			next[name] = File{Content: f.Content}
		}
	}
	for name, c := range q.Files {
		if !fs.ValidPath(strings.ToValidUTF8(name, "?")) {
			return nil, nil, fmt.Errorf("%w: %q points outside the archive", ErrInvalid, name)
		}
		next[name] = File{Content: c}
	}
	for bucket, sum := range next.summarize(len(q.Summary)) {
		if sum != q.Summary[bucket] {
			lacking = append(lacking, uint32(bucket))
		}
	}
	return next, lacking, nil
}

// Abbreviate lists the first of count files.
func Abbreviate(files []string, count int) string {
	shown := files[:min(len(files), maxConflicts)]
	text := strings.Join(shown, ", ")
	if more := count - len(shown); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// maxConflicts is how many files a message names.
const maxConflicts = 20
