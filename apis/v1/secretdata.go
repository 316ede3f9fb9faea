package v1

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"unicode/utf8"

	"warren.io/warren/apis/meta"
)

// Content is the decrypted spec.content of a Secret.
type Content struct {
	// Values are the values by key.
	Values Values `json:"values"`
	// MAC is a random key for the digests of the values. It is created with the object.
	MAC []byte `json:"mac"`
}

// Values are values by key, or files by name.
type Values map[string][]byte

// digestSize is the size of a displayed digest in bytes.
const digestSize = 8

// NewContent returns the first content of an object.
func NewContent(values Values) *Content {
	c := &Content{Values: values, MAC: make([]byte, sha256.Size)}
	rand.Read(c.MAC) // never fails
	return c
}

// Encode returns the plain text to encrypt. Equal contents have equal encodings.
func (c *Content) Encode() []byte {
	text, _ := json.Marshal(c) // cannot fail
	return text
}

// DecodeContent decodes the result of Encode.
func DecodeContent(text []byte) (*Content, error) {
	c := &Content{}
	if err := json.Unmarshal(text, c); err != nil || len(c.MAC) == 0 { // the error may quote a secret
		return nil, errors.New("not the content of a secret")
	}
	return c, nil
}

// Keys describes the values, sorted by name.
func (c *Content) Keys() []DataKey {
	keys := make([]DataKey, 0, len(c.Values))
	for _, name := range slices.Sorted(maps.Keys(c.Values)) {
		h := hmac.New(sha256.New, c.MAC)
		h.Write([]byte(name + "\x00"))
		h.Write(c.Values[name])
		keys = append(keys, DataKey{Name: name, Size: len(c.Values[name]), Digest: hex.EncodeToString(h.Sum(nil)[:digestSize])})
	}
	return keys
}

// ValuesOf returns the values of a Config, or of a Secret or Certificate from a store that decrypts it.
func ValuesOf(o meta.Object) (Values, error) {
	values := Values{}
	switch o := o.(type) {
	case *Secret:
		if o.Spec.Content.Plain == nil && o.Spec.Content.Sealed == "" {
			return values, nil
		}
		if o.Spec.Content.DecryptError != "" {
			return nil, fmt.Errorf("its content cannot be read: %s", o.Spec.Content.DecryptError)
		}
		c, err := DecodeContent(o.Spec.Content.Plain)
		if err != nil {
			return nil, err
		}
		return c.Values, nil
	case *Certificate:
		return o.Spec.values()
	case *Config:
		for name, blob := range o.Spec.BinaryData {
			values[name] = blob
		}
		for name, text := range o.Spec.Data {
			values[name] = []byte(text)
		}
	}
	return values, nil
}

// Encode returns the plain text of a Delivery.
func (v Values) Encode() []byte {
	text, _ := json.Marshal(v) // cannot fail
	return text
}

// DecodeValues decodes the result of Encode.
func DecodeValues(text []byte) (Values, error) {
	var v Values
	if json.Unmarshal(text, &v) != nil { // the error may quote a secret
		return nil, errors.New("not the content of a delivery")
	}
	return v, nil
}

// isText reports whether data can be written in a manifest as text.
func isText(data []byte) bool { return utf8.Valid(data) && bytes.IndexByte(data, 0) < 0 }

// Put sets a value, as text if possible.
func (s *SecretSpec) Put(key string, value []byte) {
	if isText(value) {
		put(&s.StringData.Values, key, string(value))
	} else {
		put(&s.Data.Values, key, value)
	}
}

// Put sets a file, as text if possible.
func (s *ConfigSpec) Put(key string, value []byte) {
	if isText(value) {
		put(&s.Data, key, string(value))
	} else {
		put(&s.BinaryData, key, Blob(value))
	}
}

func put[M ~map[string]V, V any](m *M, key string, value V) {
	if *m == nil {
		*m = M{}
	}
	(*m)[key] = value
}

// WriteOnlyTexts are values by key that users write and cannot read again. They are never printed, nor part of errors.
type WriteOnlyTexts struct {
	// Values are the values as written.
	Values map[string]string `json:"-"`
}

// WriteOnlyBlobs are like WriteOnlyTexts, in base64.
type WriteOnlyBlobs struct {
	// Values are the decoded values.
	Values map[string][]byte `json:"-"`
}

// Blob is data that users write in base64.
type Blob []byte

// Format implements fmt.Formatter.
func (WriteOnlyTexts) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "(secret)") }

// Format implements fmt.Formatter.
func (WriteOnlyBlobs) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "(secret)") }

// IsZero reports whether there are no values.
func (t WriteOnlyTexts) IsZero() bool { return len(t.Values) == 0 }

// IsZero reports whether there are no values.
func (b WriteOnlyBlobs) IsZero() bool { return len(b.Values) == 0 }

// MarshalJSON implements json.Marshaler. Clients send the values to a node with it.
func (t WriteOnlyTexts) MarshalJSON() ([]byte, error) { return json.Marshal(t.Values) }

// MarshalJSON implements json.Marshaler.
func (b WriteOnlyBlobs) MarshalJSON() ([]byte, error) { return json.Marshal(b.Values) }

// UnmarshalJSON implements json.Unmarshaler.
func (t *WriteOnlyTexts) UnmarshalJSON(data []byte) (err error) {
	t.Values, err = parseKeyed(data, func(raw json.RawMessage) (text string, err error) {
		if raw[0] != '"' || json.Unmarshal(raw, &text) != nil {
			err = errors.New("is not a string; write it in quotes")
		}
		return text, err
	})
	return err
}

// UnmarshalJSON implements json.Unmarshaler.
func (b *WriteOnlyBlobs) UnmarshalJSON(data []byte) (err error) {
	b.Values, err = parseKeyed(data, func(raw json.RawMessage) (blob []byte, err error) {
		err = (*Blob)(&blob).UnmarshalJSON(raw)
		return blob, err
	})
	return err
}

func parseKeyed[T any](data []byte, read func(json.RawMessage) (T, error)) (map[string]T, error) {
	var all map[string]json.RawMessage
	if data = bytes.TrimSpace(data); json.Unmarshal(data, &all) != nil {
		return nil, errors.New("is not a map; write KEY: VALUE")
	}
	var p meta.Problems
	out := make(map[string]T, len(all))
	for _, key := range meta.SortedKeys(all) {
		value, err := read(all[key])
		if err != nil {
			p.Add("."+key, "%v", err)
		}
		out[key] = value
	}
	return out, p.Err()
}

// UnmarshalJSON implements json.Unmarshaler. It accepts base64 in several lines, and with or without padding.
func (b *Blob) UnmarshalJSON(data []byte) error {
	var text string
	if json.Unmarshal(data, &text) != nil {
		return errors.New("is not a string; write base64, in quotes if it is all digits")
	}
	blob, err := base64.RawStdEncoding.DecodeString(string(bytes.TrimRight(bytes.Join(bytes.Fields([]byte(text)), nil), "=")))
	if err != nil {
		return errors.New("is not valid base64; write plain text into the field for it instead")
	}
	*b = blob
	return nil
}

// TypeSchema implements meta.TypeSchemer.
func (WriteOnlyTexts) TypeSchema() meta.TypeSchema {
	return meta.TypeSchema{Name: "map of text", Schema: map[string]any{"type": "object", "propertyNames": keyBounds, "additionalProperties": map[string]any{"type": "string"}}}
}

// TypeSchema implements meta.TypeSchemer.
func (WriteOnlyBlobs) TypeSchema() meta.TypeSchema {
	return meta.TypeSchema{Name: "map of base64", Schema: map[string]any{"type": "object", "propertyNames": keyBounds, "additionalProperties": Blob{}.TypeSchema().Schema}}
}

// TypeSchema implements meta.TypeSchemer.
func (Blob) TypeSchema() meta.TypeSchema {
	return meta.TypeSchema{Name: "base64", Schema: map[string]any{"type": "string", "pattern": `^[A-Za-z0-9+/\s]*=*\s*$`}}
}

var keyBounds = map[string]any{"pattern": `^[A-Za-z0-9._-]+$`, "maxLength": maxKey}
