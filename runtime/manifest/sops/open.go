package sops

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
)

// sealed is an encrypted value or comment.
type sealed struct {
	text     string
	data, iv []byte // the data end with the tag
	kind     string
}

const kindComment = "comment"

// tags are the types of SOPS as YAML calls them.
var tags = map[string]string{
	"str": "!!str", "bytes": "!!str", "int": "!!int", "float": "!!float", "bool": "!!bool", "time": "!!timestamp", kindComment: "!!str",
}

var sealedForm = meta.Pattern(`^ENC\[AES256_GCM,data:([^,]*),iv:([^,]+),tag:([^,]+),type:([a-z]+)\]$`)

// parseSealed returns nil for any other text.
func parseSealed(text string) *sealed {
	m := sealedForm().FindStringSubmatch(text)
	if m == nil || tags[m[4]] == "" {
		return nil
	}
	data, errData := base64.StdEncoding.DecodeString(m[1])
	iv, errIV := base64.StdEncoding.DecodeString(m[2])
	tag, errTag := base64.StdEncoding.DecodeString(m[3])
	if errors.Join(errData, errIV, errTag) != nil || len(iv) == 0 {
		return nil
	}
	return &sealed{text: text, data: append(data, tag...), iv: iv, kind: m[4]}
}

// open decrypts a value that is bound to a place.
func (s *sealed) open(key cipher.Block, place string) (string, bool) {
	gcm, err := cipher.NewGCMWithNonceSize(key, len(s.iv))
	if err != nil {
		return "", false
	}
	plain, err := gcm.Open(nil, s.iv, s.data, []byte(place))
	return string(plain), err == nil
}

func placeOf(path []string) string { return strings.Join(path, ":") + ":" }

func changed(what string) error {
	return fmt.Errorf("it was changed after SOPS encrypted it: %s; restore it, and make changes with sops edit", what)
}

// open decrypts the values of a file, and checks its MAC. It returns the data key.
func (f *file) open(keys func() (Keys, error)) (cipher.Block, error) {
	dataKey, err := f.meta.dataKey(keys)
	if err != nil {
		return nil, err
	}
	key, err := aes.NewCipher(dataKey)
	if err != nil {
		return nil, err
	}
	isEncrypted, err := f.meta.rule()
	if err != nil {
		return nil, err
	}
	sum, onlyEncrypted := sha512.New(), strings.EqualFold(f.meta["mac_only_encrypted"], "true")
	if onlyEncrypted {
		prefix := sha256.Sum256([]byte("sops"))
		sum.Write(prefix[:])
	}
	for _, v := range f.values {
		switch {
		case v.sealed == nil && v.node.ShortTag() == "!!null":
		case v.sealed == nil && v.node.Value != "" && isEncrypted(v.path):
			return nil, changed(v.name() + " is not encrypted")
		case v.sealed == nil && !onlyEncrypted:
			sum.Write([]byte(macText(v.node)))
		case v.sealed != nil:
			if !v.open(key) {
				return nil, changed(v.name() + " cannot be decrypted")
			}
			if v.sealed.kind != kindComment {
				sum.Write([]byte(macText(&yaml.Node{Kind: yaml.ScalarNode, Tag: tags[v.sealed.kind], Value: v.plain})))
			}
		}
	}
	if subtle.ConstantTimeCompare([]byte(f.meta.mac(key)), fmt.Appendf(nil, "%X", sum.Sum(nil))) != 1 {
		return nil, changed("its MAC does not match")
	}
	return key, nil
}

// open decrypts a value. Its type is not authenticated, so the text has to fit it.
func (v *value) open(key cipher.Block) (ok bool) {
	if v.plain, ok = v.sealed.open(key, placeOf(v.path)); !ok {
		return false
	}
	var err error
	switch v.sealed.kind {
	case "bool":
		var b bool
		b, err = strconv.ParseBool(v.plain)
		v.plain = strconv.FormatBool(b)
	case "int", "float":
		_, err = strconv.ParseFloat(v.plain, 64)
	case "time":
		_, err = time.Parse(time.RFC3339Nano, v.plain)
	}
	return err == nil
}

// macText returns a scalar as it counts for the MAC.
func macText(n *yaml.Node) string {
	switch n.ShortTag() {
	case "!!bool":
		if strings.EqualFold(n.Value, "true") {
			return "True"
		}
		return "False"
	case "!!float":
		var f float64
		if strings.Trim(n.Value, "-0123456789") != "" && n.Decode(&f) == nil {
			return strconv.FormatFloat(f, 'f', -1, 64)
		}
	case "!!binary":
		var s string
		if n.Decode(&s) == nil {
			return s
		}
	}
	return n.Value
}

// mac returns the MAC that a file claims, or "". It is bound to the time of the last change.
func (m metadata) mac(key cipher.Block) string {
	at, err := time.Parse(time.RFC3339, m["lastmodified"])
	s := parseSealed(m["mac"])
	if err != nil || s == nil {
		return ""
	}
	mac, _ := s.open(key, at.Format(time.RFC3339)) // empty if that fails
	return mac
}
