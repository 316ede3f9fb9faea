package v1

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Secret holds passwords, keys and tokens that services need.
type Secret = meta.Resource[SecretSpec, SecretStatus]

// SecretSpec is written by users, who cannot read the values back.
type SecretSpec struct {
	// StringData maps keys to values as text. The values are write-only.
	StringData WriteOnlyTexts `json:"stringData,omitzero"`
	// Data maps keys to values in base64. The values are write-only.
	Data WriteOnlyBlobs `json:"data,omitzero"`
	// Keys lists the existing keys. A listed key without a new value keeps its value. A key that is left out is removed.
	Keys []DataKey `json:"keys,omitempty"`
	// Content holds all values. It is stored encrypted, and not shown.
	Content meta.Secret `json:"content,omitzero"`
}

// DataKey describes a value of a Secret without revealing it.
type DataKey struct {
	// Name is the key.
	Name string `json:"name"`
	// Size is the length of the value in bytes.
	Size int `json:"size,omitempty"`
	// Digest changes with the value. It reveals nothing else about it.
	Digest string `json:"digest,omitempty"`
}

// SecretStatus is empty in this release.
type SecretStatus struct{}

// MaxData is the maximum size of all values of a Secret or Config, in bytes.
const MaxData = 512 << 10

// MaxKeys limits the values of a Secret or Config. Many small values would exceed the size of a message to a node.
const MaxKeys = 1000

// Kind implements meta.Spec.
func (*SecretSpec) Kind() string { return "Secret" }

// Default implements meta.Spec.
func (*SecretSpec) Default() {}

// Secrets implements meta.SecretHolder.
func (s *SecretSpec) Secrets() map[string]*meta.Secret {
	return map[string]*meta.Secret{"spec.content": &s.Content}
}

// DeleteProtected implements meta.DeleteProtected.
func (*SecretSpec) DeleteProtected() {}

// Redact implements meta.Redacter.
func (s *SecretSpec) Redact() { s.StringData, s.Data = WriteOnlyTexts{}, WriteOnlyBlobs{} }

// Validate implements meta.Spec.
func (s *SecretSpec) Validate(p *meta.Problems, at string) {
	c := dataCheck{p: p, seen: map[string]string{}}
	for _, key := range meta.SortedKeys(s.StringData.Values) {
		c.add(at+".stringData", key, len(s.StringData.Values[key]))
	}
	for _, key := range meta.SortedKeys(s.Data.Values) {
		c.add(at+".data", key, len(s.Data.Values[key]))
	}
	names := map[string]bool{}
	for i, k := range s.Keys {
		if _, given := c.seen[k.Name]; !given && !names[k.Name] {
			c.size, c.kept = c.size+len(k.Name)+max(k.Size, 0), c.kept+1
		}
		here := fmt.Sprintf("%s.keys[%d].name", at, i)
		if checkDataKey(p, here, k.Name); names[k.Name] {
			p.Add(here, "%s is given twice", k.Name)
		}
		names[k.Name] = true
	}
	c.total(at)
}

// maxKey is the maximum length of a key, which is used as the name of a file.
const maxKey = 253

// dataCheck checks the values of a Secret or Config.
type dataCheck struct {
	p    *meta.Problems
	seen map[string]string
	size int
	kept int // keys without a new value
}

func (c *dataCheck) add(at, key string, size int) {
	checkDataKey(c.p, at+"."+key, key)
	if first, twice := c.seen[key]; twice {
		c.p.Add(at+"."+key, "is also in %s; write it only once", first)
	}
	c.seen[key] = at[strings.LastIndexByte(at, '.')+1:]
	c.size += len(key) + size
}

func (c *dataCheck) total(at string) {
	if n := len(c.seen) + c.kept; n > MaxKeys {
		c.p.Add(at, "has %d keys; at most %d are allowed", n, MaxKeys)
	}
	if c.size > MaxData {
		c.p.Add(at, "has %d bytes in total; at most %d are allowed", c.size, MaxData)
	}
}

// checkDataKey checks a key. Keys become names of files.
func checkDataKey(p *meta.Problems, at, key string) {
	if key == "" || len(key) > maxKey || strings.Trim(key, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.") != "" || strings.HasPrefix(key, "..") || key == "." {
		p.Add(at, "%q is not a valid key; use letters, digits, '-', '_' and '.', at most %d, not beginning with '..'", key, maxKey)
	}
}

var secretColumns = []meta.Column{
	column("KEYS", func(s *Secret, _ time.Time) string {
		names := make([]string, len(s.Spec.Keys))
		for i, k := range s.Spec.Keys {
			names[i] = k.Name
		}
		return cmp.Or(strings.Join(names, ","), "-")
	}),
	column("AGE", func(s *Secret, now time.Time) string { return Age(s.Metadata.Created, now) }),
}

// Prepare implements meta.Preparer. It moves the values to the encrypted content, and describes them in keys.
func (s *SecretSpec) Prepare(old any, p *meta.Problems) {
	values := make(Values, len(s.StringData.Values)+len(s.Data.Values)+len(s.Keys))
	maps.Copy(values, s.Data.Values)
	for key, text := range s.StringData.Values {
		values[key] = []byte(text)
	}
	was, _ := old.(*SecretSpec)
	had, unreadable := was.content()
	for i, k := range s.Keys {
		_, given := values[k.Name]
		value, there := had.Values[k.Name]
		at := fmt.Sprintf("spec.keys[%d]", i)
		switch {
		case given:
		case there:
			values[k.Name] = value
		case unreadable:
			p.Add(at, "the value of %s cannot be read now, so it cannot be kept; write it again into stringData, or see why the cluster's secrets cannot be decrypted: warrenctl debug", k.Name)
		case was == nil:
			p.Add(at, "%s has no value, and the secret is new; write stringData: {%s: ...}, or see warrenctl help secrets", k.Name, k.Name)
		default:
			p.Add(at, "%s has no value, and none is stored yet; write stringData: {%s: ...}", k.Name, k.Name)
		}
	}
	s.StringData, s.Data = WriteOnlyTexts{}, WriteOnlyBlobs{}
	if isRecompressed(had.Values, values) { // the same files must restart no task
		values = had.Values
	}
	now := NewContent(values)
	if len(had.MAC) > 0 {
		now.MAC = had.MAC
	}
	if s.Keys, s.Content = now.Keys(), (meta.Secret{Plain: now.Encode()}); was != nil && bytes.Equal(was.Content.Plain, s.Content.Plain) {
		s.Content = was.Content
	}
}

// isRecompressed reports whether two versions of a Secret are uploads that differ in nothing but their compression.
func isRecompressed(was, is Values) bool {
	earlier, later := was[UploadKey], is[UploadKey]
	isChangedUpload := len(was) == 1 && len(is) == 1 && !bytes.Equal(earlier, later)
	return isChangedUpload && UploadIdentity(earlier) == UploadIdentity(later)
}

// content returns the existing content. unreadable is set if there is some that cannot be decrypted here.
func (s *SecretSpec) content() (c *Content, unreadable bool) {
	if s == nil {
		return &Content{}, false
	}
	c, err := DecodeContent(s.Content.Plain)
	if err != nil {
		return &Content{}, s.Content.Sealed != ""
	}
	return c, false
}
