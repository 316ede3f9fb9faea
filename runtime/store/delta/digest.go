package delta

import (
	"crypto/sha256"

	"warren.io/warren/apis/meta"
)

const (
	// DigestSize is the length of a Digest in bytes.
	DigestSize = 16
	// MaxDigests is how many digests a list may carry. It limits the memory that a worker can make a manager use.
	MaxDigests = 1 << 16
)

// Digest identifies the content of an object. Nodes of different releases share its definition.
type Digest [DigestSize]byte

// DigestOf leaves out the revision and the generation. Workers do not save the former, and for an object of which they
// see only a part, both depend on when their manager began to follow it.
func DigestOf(o meta.Object) (Digest, error) {
	text, err := meta.Encode(WithVersion(o, 0, 0))
	if err != nil {
		return Digest{}, err
	}
	sum := sha256.Sum256(append(text, o.Key().Kind...))
	return Digest(sum[:DigestSize]), nil
}

// WithVersion returns a shallow copy of an object, with other values in the fields that its digest leaves out.
func WithVersion(o meta.Object, revision, generation int64) meta.Object {
	o = meta.WithRevision(o, o.Meta().UID, revision)
	o.Meta().Generation = generation
	return o
}
