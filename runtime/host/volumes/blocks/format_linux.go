package blocks

import "crypto/sha256"

// checkStoredDigest returns errDamaged unless the index has the digest that the notes of a replica name.
// Release 0.2.2 stored the hash of the whole encoded index. Such notes last until the volume changes.
func (x *Index) checkStoredDigest(want Hash) error {
	if x.digest() == want {
		return nil
	}
	h := sha256.New()
	if err := writeDelta(putTo(h), &Index{}, x); err != nil {
		return err
	}
	var got Hash
	if h.Sum(got[:0]); got != want {
		return errDamaged
	}
	return nil
}
