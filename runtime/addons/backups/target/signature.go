package target

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"fmt"
)

// signingRounds slows down a thief who has read a signature, and guesses the secret key.
const signingRounds = 600_000

func (b *bucket) deriveSigningKey() ([]byte, error) {
	salt := []byte("warren deletions " + b.name)
	return pbkdf2.Key(sha256.New, b.credentials.word(KeySecretAccessKey), salt, signingRounds, sha256.Size)
}

// SignDeletion returns a word that only these credentials can make for the delete marker that hides an object.
// It is "" if the object is not hidden.
func (h History) SignDeletion(name string) string {
	versions := h.versions[name]
	if len(versions) == 0 || !versions[0].deleted {
		return ""
	}
	key, err := h.bucket.signingKey()
	if err != nil { // the deletion then counts as somebody else's
		return ""
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(fmt.Appendf(nil, "%s %s %d", name, versions[0].id, versions[0].Modified.Unix()))
	return fmt.Sprintf("%.16x", mac.Sum(nil))
}
