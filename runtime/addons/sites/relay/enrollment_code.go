package relay

import (
	"crypto/sha256"
	"encoding/base32"
	"slices"
	"strings"
)

// codeAlphabet is Crockford's, which has no letters that look like digits.
const codeAlphabet = "0123456789abcdefghjkmnpqrstvwxyz"

// The sizes of a code. hack/design/sites.md#the-code-of-a-box has the arithmetic.
const (
	groupSize   = 4 // characters
	shortGroups = 3
	fullGroups  = 5
)

// FullBoxCode returns the code on the screen of a box. It has 100 bits of a hash of both keys, so that whoever
// approves by it need not trust the relay to name the right ones.
func FullBoxCode(key string, encryptionKey []byte) string {
	return boxCode(key, encryptionKey, fullGroups)
}

// BoxCode returns the beginning of FullBoxCode, which names a box.
func BoxCode(key string, encryptionKey []byte) string {
	return boxCode(key, encryptionKey, shortGroups)
}

func boxCode(key string, encryptionKey []byte, groups int) string {
	sum := sha256.Sum256(append([]byte("warren box "+key), encryptionKey...))
	text := base32.NewEncoding(codeAlphabet).EncodeToString(sum[:])
	parts := make([]string, groups)
	for i := range parts {
		parts[i] = text[i*groupSize:][:groupSize]
	}
	return strings.Join(parts, "-")
}

var withoutSeparators = strings.NewReplacer("-", "", ":", "", ".", "", " ", "")

// parseBoxCode returns the code that somebody has read out or typed, and the number of its groups, or 0 for a text
// of another form. Without the separators it could be a MAC address or a serial number.
func parseBoxCode(text string) (code string, groups int) {
	code = strings.NewReplacer("o", "0", "i", "1", "l", "1", " ", "-").Replace(strings.ToLower(text))
	parts := strings.Split(code, "-")
	isWrong := func(group string) bool { return len(group) != groupSize || strings.Trim(group, codeAlphabet) != "" }
	if slices.ContainsFunc(parts, isWrong) {
		return code, 0
	}
	return code, len(parts)
}

// IsNamed reports whether a text is the code, the serial number or a MAC address of the box. What has the form of a
// code is only ever taken for one, since a box can claim any serial number. The text alone decides how much of the
// code is checked, and nothing that a relay says about the box.
func (b Box) IsNamed(text string) bool {
	switch code, groups := parseBoxCode(text); groups {
	case shortGroups:
		return code == b.Code
	case fullGroups:
		return code == FullBoxCode(b.Key, b.EncryptionKey)
	}
	typed := withoutSeparators.Replace(strings.ToLower(text))
	isTyped := func(mac string) bool { return typed != "" && withoutSeparators.Replace(mac) == typed }
	return slices.ContainsFunc(b.MACs, isTyped) || b.Serial != "" && strings.EqualFold(b.Serial, text)
}

// IsNamedByShortCode reports whether a text is only the beginning of the box's full code.
func (b Box) IsNamedByShortCode(text string) bool {
	code, groups := parseBoxCode(text)
	return groups == shortGroups && code == b.Code
}

// isNamed is like Box.IsNamed, but the keys are gone. Matching too much only keeps a list from approving a box.
func (i Installation) isNamed(text string) bool {
	if code, groups := parseBoxCode(text); groups == fullGroups {
		return strings.HasPrefix(code, i.Code+"-")
	}
	return Box{Code: i.Code, BoxIdentity: BoxIdentity{Serial: i.Serial, MACs: i.MACs}}.IsNamed(text)
}
