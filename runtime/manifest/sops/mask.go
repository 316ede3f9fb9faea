package sops

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// Decrypter decrypts the files of one load. It is not safe for concurrent use.
type Decrypter struct {
	keys     func() (Keys, error) // nil if the files stay closed
	usedKeys bool
	keysErr  error
	unopened []string

	closed []manifest.Problem // the files that could not be opened
	onNode bool
	// literal are the values of Secrets with each token replaced by its text, before any parser has read that.
	literal map[meta.Key]map[string]string

	hidden map[string]hidden // by token
	files  map[string]opened // by masked text
}

// opened is the plain text of a file.
type opened struct {
	// exact is what sops decrypt prints. literal has each value as it was encrypted.
	exact, literal []byte
	// untyped is exact, but has tokens for the numbers and booleans that may reach a field for strings.
	untyped []byte
}

// hidden is what a token stands for.
type hidden struct {
	origin, plain string
	isFile        bool // in the format binary
}

// NewDecrypter returns a Decrypter that asks for the keys at the first encrypted file.
func NewDecrypter(keys func() (Keys, error)) *Decrypter {
	d := WithoutKeys()
	d.keys = sync.OnceValues(func() (k Keys, _ error) {
		k, d.keysErr = keys()
		d.usedKeys = true
		return k, d.keysErr
	})
	return d
}

// UsedKeys reports whether the result of Load depends on the keys, and not only on the files.
func (d *Decrypter) UsedKeys() bool { return d.usedKeys }

// WithoutKeys returns a Decrypter that leaves the tokens in the Secrets, and cannot check a MAC. Its objects show whether the files
// are valid and what they need, and must not be applied.
func WithoutKeys() *Decrypter {
	return &Decrypter{hidden: map[string]hidden{}, files: map[string]opened{}}
}

// Unopened returns the encrypted files that were read without keys.
func (d *Decrypter) Unopened() []string { return d.unopened }

// A token is valid as a name and as base64, and no format needs quotes for it. It is made of the encrypted value, so it tells nothing.
var tokenForm = meta.Pattern(`sops[0-9a-f]{28}`)

func (s *sealed) token() string {
	sum := sha256.Sum256([]byte(s.text))
	return fmt.Sprintf("sops%x", sum[:14])
}

// mask returns an encrypted file with tokens for its encrypted values, and any other file as it is. Errors do not name the file.
func (d *Decrypter) mask(name string, data []byte) ([]byte, error) {
	f, err := parse(name, data)
	if f == nil {
		return data, err
	}
	if err := f.checkSettings(); err != nil {
		return nil, err
	}
	var plain opened
	if d.keys == nil {
		_, err = f.meta.recipients()
		d.unopened = append(d.unopened, name)
	} else {
		plain, err = f.decrypt(d.keys)
	}
	if err != nil && d.keys != nil && f.format == formatDotenv {
		// SOPS takes a byte-order mark for a part of the first name, and a carriage return for a part of a value.
		if exact, _ := parseExactly(name, data); exact != nil {
			if text, failed := exact.decrypt(d.keys); failed == nil {
				f, plain, err = exact, text, nil
			}
		}
	}
	if err != nil {
		return nil, err
	}
	d.hide(name, f)
	masked, err := f.encode()
	if !bytes.Equal(plain.untyped, plain.exact) { // a task may get it as a whole file
		d.files[string(plain.untyped)] = opened{exact: plain.exact, literal: plain.exact, untyped: plain.untyped}
	}
	d.files[string(masked)] = plain
	return masked, err
}

// composeSettings decide which services a Compose project has, and what they are called. A token in their place would choose none.
var composeSettings = []string{"COMPOSE_PROFILES", "COMPOSE_PROJECT_NAME", "COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR"}

func (f *file) checkSettings() error {
	for _, v := range f.values {
		if f.format == formatDotenv && v.sealed != nil && slices.Contains(composeSettings, v.name()) {
			return fmt.Errorf("%s is encrypted, but decides what is applied; encrypt the file with --unencrypted-regex '^COMPOSE_'", v.name())
		}
	}
	return nil
}

// decrypt returns the file as sops decrypt does.
func (f *file) decrypt(keys func() (Keys, error)) (opened, error) {
	key, err := f.open(keys)
	if err != nil {
		return opened{}, err
	}
	for _, doc := range f.docs {
		liftComments(doc)
	}
	f.openComments(key)
	literal, errLiteral := f.encodeWith(func(v *value) { v.set(v.sealed.kind, v.plain) })
	exact, errExact := f.encodeWith(f.respell)
	isManifest := f.manifests()
	untyped, errUntyped := f.encodeWith(func(v *value) {
		if isManifest[v.doc] && !isIdentity(v.path) && v.sealed.kind != "str" {
			v.set("str", v.sealed.token())
		} else if bare := unquoteDotenv(v.plain); f.format == formatDotenv && isTyped(bare) {
			v.set("str", strings.Replace(v.plain, bare, v.sealed.token(), 1))
		}
	})
	return opened{exact: exact, literal: literal, untyped: untyped}, cmp.Or(errLiteral, errExact, errUntyped)
}

// isTyped reports whether YAML takes a text without quotes for something other than a string.
func isTyped(s string) bool { return s != "" && manifest.PlainTag(s) != "!!str" }

// encodeWith changes the encrypted values of a file, and returns its text.
func (f *file) encodeWith(change func(*value)) ([]byte, error) {
	for _, v := range f.values {
		if v.sealed != nil {
			change(v)
		}
	}
	return f.encode()
}

// respell writes a value as the encoders of SOPS do. They quote "no" and "12:30", which are no strings in YAML 1.1.
func (f *file) respell(v *value) {
	var typed any = v.plain
	if v.sealed.kind == "float" {
		typed, _ = strconv.ParseFloat(v.plain, 64) // open has checked it
	} else if v.sealed.kind != "str" || f.format != formatYAML || strings.Contains(v.plain, "\n") {
		return
	}
	var n yaml.Node
	if f.format == formatJSON {
		if number, err := json.Marshal(typed); err == nil {
			v.node.Value = string(number)
		}
	} else if n.Encode(typed) == nil && n.Tag != "!!binary" {
		v.node.Value, v.node.Style = n.Value, n.Style
	}
}

// manifests reports for each document whether it is a manifest.
func (f *file) manifests() []bool {
	is := make([]bool, len(f.docs))
	for i, doc := range f.docs {
		is[i] = manifest.Child(doc, "apiVersion") != nil && manifest.Child(doc, "kind") != nil && f.format != formatDotenv
	}
	return is
}

// hide replaces the encrypted values of a file by tokens, and empties its comments.
func (d *Decrypter) hide(name string, f *file) {
	isManifest := f.manifests()
	for _, doc := range f.docs {
		liftComments(doc)
		eachComment(doc, nil, func(comment *string, _ []string) {
			*comment = "#" + strings.Repeat("\n#", strings.Count(*comment, "\n"))
		})
	}
	for _, v := range f.values {
		switch {
		case v.sealed == nil || v.sealed.kind == kindComment:
		case len(v.path) == 3 && v.path[0] == "services" && v.path[2] == "environment":
			d.hideAssignment(name, v)
		case !isManifest[v.doc] || !isIdentity(v.path):
			h := hidden{origin: v.name() + " of " + name, plain: v.plain}
			if f.format == formatDotenv {
				h.plain = unquoteDotenv(v.plain)
			} else if f.format == formatBinary {
				h.origin, h.isFile = name, true
			}
			d.hidden[v.sealed.token()] = h
			v.set("str", v.sealed.token())
		case d.keys == nil: // what the document is cannot be known
			f.docs[v.doc] = standIn(v.sealed.token())
		}
	}
}

// hideAssignment replaces an item NAME=value in the environment of a Compose service. SOPS encrypts it as a whole, and Compose would take a
// mere token for a variable without a value, and drop it.
func (d *Decrypter) hideAssignment(file string, v *value) {
	token := v.sealed.token()
	name, value, ok := strings.Cut(v.plain, "=")
	if d.keys == nil {
		name, ok = strings.ToUpper(token), true
	}
	if d.hidden[token] = (hidden{origin: v.name() + " of " + file, plain: value}); ok {
		name += "=" + token
	}
	v.set("str", name)
}

// standIn returns the manifest of an empty Secret.
func standIn(name string) *yaml.Node {
	metadata := &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{text("name"), text(name)}}
	return &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{text("apiVersion"), text(meta.APIVersion), text("kind"),
		text(v1.SecretKind.Name), text("metadata"), metadata, text("spec"), {Kind: yaml.MappingNode}}}
}

// isIdentity reports whether a field of a manifest says which object it is. SOPS encrypts these, too, unless it is told otherwise.
func isIdentity(path []string) bool {
	if len(path) > 1 && path[0] == "metadata" {
		return slices.Contains([]string{"name", "namespace", "labels"}, path[1])
	}
	return len(path) == 1 && slices.Contains([]string{"apiVersion", "kind", "type", "immutable"}, path[0])
}

// find returns what the first token in a text stands for.
func (d *Decrypter) find(s string) (hidden, bool) {
	for _, token := range tokenForm().FindAllString(s, -1) {
		if h, ok := d.hidden[token]; ok {
			return h, true
		}
	}
	return d.findDecoded(s)
}

// findDecoded recognizes a token that a parser has taken for base64.
func (d *Decrypter) findDecoded(s string) (hidden, bool) {
	const size = 24
	if len(s) != size {
		return hidden{}, false
	}
	h, ok := d.hidden[base64.StdEncoding.EncodeToString([]byte(s))]
	return h, ok
}

// Describe replaces the tokens in a message by where their values are from.
func (d *Decrypter) Describe(message string) string {
	return tokenForm().ReplaceAllStringFunc(message, func(token string) string {
		if h, ok := d.hidden[token]; ok {
			return "<encrypted " + h.origin + ">"
		}
		return token
	})
}

// Explain is Describe for an error. Problems stay what they are, since callers complete their places.
func (d *Decrypter) Explain(err error) error {
	text := d.Describe(err.Error())
	all := (*manifest.Problems)(nil)
	switch {
	case text == err.Error():
		return err
	case !errors.As(err, &all):
		return errors.New(text)
	}
	for i, p := range all.List {
		all.List[i].Object, all.List[i].Reason = d.Describe(p.Object), d.Describe(p.Reason)
	}
	return explained{err: err, hint: "\n" + hint}
}

const hint = "try: an encrypted value can only be in a Secret or in env; leave others in the clear with --encrypted-regex of sops: " +
	"warrenctl help secrets"

// explained is an error with a hint, or with a cause of which it has only the text.
type explained struct {
	err, cause error
	hint       string
}

func (e explained) Error() string { return e.err.Error() + e.hint }
func (e explained) Unwrap() error { return errors.Join(e.err, e.cause) }
