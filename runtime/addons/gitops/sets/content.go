package sets

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store"
)

// Limits of the manifests of a revision.
const (
	maxContent    = 256 << 20 // as JSON
	maxCompressed = 32 << 20
	partSize      = 384 << 10 // base64 and encryption make it half of an object
	partsAtOnce   = 8
)

// content are the objects of a revision, as lines of JSON.
type content struct {
	text    []byte
	objects int
	secret  bool
}

func (s Store) encode(objects []meta.Object) (c content, err error) {
	for _, o := range objects {
		line, err := meta.Encode(o)
		if err != nil {
			return c, err
		}
		c.text, c.secret = append(append(c.text, line...), '\n'), c.secret || meta.NeedsRedaction(o)
	}
	if c.objects = len(objects); c.objects > v1.MaxSetObjects || len(c.text) > maxContent {
		return c, fmt.Errorf("%d objects of %s: %w: at most %d objects and %s are allowed", c.objects, v1.Size(meta.Bytes(len(c.text))), store.ErrTooLarge,
			v1.MaxSetObjects, v1.Size(maxContent))
	}
	return c, nil
}

// write stores content for the revision with a number, and sets its Content and Parts. The parts count only when the set names them. They
// are not named by their digest, which would let a reader try out passwords.
func (s Store) write(ctx context.Context, set *v1.Set, v *v1.SetVersion, c content) error {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if _, err := w.Write(c.text); errors.Join(err, w.Close()) != nil {
		return fmt.Errorf("compress the manifests: %w", err)
	}
	if packed.Len() > maxCompressed {
		return fmt.Errorf("the manifests have %s when compressed: %w: at most %s are allowed", v1.Size(meta.Bytes(packed.Len())), store.ErrTooLarge,
			v1.Size(maxCompressed))
	}
	sum := sha256.Sum256(fmt.Append(nil, set.Metadata.Name, " ", set.Metadata.UID, " ", v.Number, " ", v.Name, " ", s.Node))
	v.Content, v.Parts, v.Objects = hex.EncodeToString(sum[:10]), 0, c.objects
	var ops []store.Op
	for data := range slices.Chunk(packed.Bytes(), partSize) {
		part := meta.New[v1.SetRevision](v1.SetRevisionName(v.Content, v.Parts))
		part.Metadata.Owner, part.Metadata.Created, part.Metadata.Generation = meta.OwnerOf(set), s.Now().UTC(), 1
		if part.Spec = (v1.SetRevisionSpec{Set: set.Metadata.Name, Number: v.Number, Content: v.Content, Plain: data}); c.secret {
			part.Spec.Plain, part.Spec.Sealed = nil, &meta.Secret{Plain: data}
		}
		ops, v.Parts = append(ops, store.Op{Verb: store.Put, Key: part.Key(), Object: part, Guard: store.Any}), v.Parts+1
	}
	if text, err := s.read(ctx, *v); err == nil && bytes.Equal(text, c.text) { // a refused rollback is tried again and again
		return nil
	}
	if err := s.OpenSecrets(ctx, ops[0].Object); err != nil {
		return err
	}
	for some := range slices.Chunk(ops, partsAtOnce) {
		if _, err := s.Store.Commit(ctx, some...); err != nil {
			return err
		}
	}
	return nil
}

// read returns the text of a revision, as encode would write it today.
func (s Store) read(ctx context.Context, v v1.SetVersion) ([]byte, error) {
	var packed []byte
	for i := range v.Parts {
		o, err := s.Store.Get(ctx, meta.Key{Kind: v1.SetRevisionKind.Name, Name: v1.SetRevisionName(v.Content, i)})
		if err != nil {
			return nil, fmt.Errorf("read its manifests: %w", err)
		}
		switch part := &o.(*v1.SetRevision).Spec; {
		case part.Sealed == nil:
			packed = append(packed, part.Plain...)
		case part.Sealed.Locked:
			return nil, errors.Join(fmt.Errorf("read its manifests: %w", encryption.ErrLocked), s.OpenSecrets(ctx, o))
		case part.Sealed.DecryptError != "":
			return nil, fmt.Errorf("its manifests cannot be read: %s", part.Sealed.DecryptError)
		default:
			packed = append(packed, part.Sealed.Plain...)
		}
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, fmt.Errorf("its manifests are damaged: %w", err)
	}
	text, err := io.ReadAll(io.LimitReader(r, maxContent))
	if err != nil {
		return nil, fmt.Errorf("its manifests are damaged: %w", err)
	}
	return currentText(text), nil
}

// objects returns the objects of a revision.
func (s Store) objects(ctx context.Context, v v1.SetVersion) (all []meta.Object, err error) {
	text, err := s.read(ctx, v)
	for line := range bytes.Lines(text) {
		o, err := v1.Kinds.Decode(line)
		if err != nil {
			return nil, errors.New("its manifests are damaged") // the error may quote a secret
		}
		all = append(all, o)
	}
	return all, err
}

// find returns a revision of a set that has some content.
func (s Store) find(ctx context.Context, set *v1.Set, c content) (v1.SetVersion, bool, error) {
	seen := map[string]bool{"": true}
	for _, v := range v1.SetVersions(set) {
		if seen[v.Content] || v.Objects != c.objects {
			continue
		}
		seen[v.Content] = true
		if text, err := s.read(ctx, v); IsTemporary(err) || err == nil && bytes.Equal(text, c.text) {
			return v, err == nil, err
		}
	}
	return v1.SetVersion{}, false, nil
}
