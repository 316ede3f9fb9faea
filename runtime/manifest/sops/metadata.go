package sops

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"
	"go.yaml.in/yaml/v4"
)

// metadata is the section sops of a file, with the names that it has in dotenv and INI files, like age__list_0__map_enc.
type metadata map[string]string

func (m metadata) add(name string, n *yaml.Node, depth int) {
	const deepest = 5 // key_groups, item, age, item, enc
	switch {
	case depth > deepest:
	case n.Kind == yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			m.add(strings.TrimPrefix(name+"__map_"+n.Content[i].Value, "__map_"), n.Content[i+1], depth+1)
		}
	case n.Kind == yaml.SequenceNode:
		for i, item := range n.Content {
			m.add(fmt.Sprintf("%s__list_%d", name, i), item, depth+1)
		}
	default:
		m[name] = n.Value
	}
}

// recipient is a public key for which a file is encrypted, and the data key of the file for it.
type recipient struct{ public, dataKey string }

func (m metadata) recipients() (all []recipient, err error) {
	for name := range m {
		if strings.HasPrefix(name, "key_groups__list_1") {
			return nil, errors.New("its key is split among several key_groups, which is not supported; encrypt it for one group of age keys")
		}
	}
	for _, list := range []string{"age", "key_groups__list_0__map_age"} {
		for i := 0; ; i++ {
			at := fmt.Sprintf("%s__list_%d__map_", list, i)
			if m[at+"enc"] == "" {
				break
			}
			all = append(all, recipient{strings.TrimSpace(m[at+"recipient"]), strings.ReplaceAll(m[at+"enc"], `\n`, "\n")})
		}
	}
	if len(all) == 0 {
		return nil, errors.New("it is not encrypted for any age key, and PGP and KMS are not supported; add one with sops updatekeys")
	}
	return all, nil
}

// dataKey returns the key of the values.
func (m metadata) dataKey(load func() (Keys, error)) ([]byte, error) {
	all, err := m.recipients()
	if err != nil {
		return nil, err
	}
	keys, err := load()
	if err != nil {
		return nil, fmt.Errorf("it is encrypted with SOPS, and %w", err)
	}
	var wanted []string
	for _, to := range all {
		identity, ok := keys.byPublic[to.public]
		if wanted = append(wanted, to.public); !ok {
			continue
		}
		const size = 32
		key := make([]byte, size)
		r, err := age.Decrypt(armor.NewReader(strings.NewReader(to.dataKey)), identity)
		if err == nil {
			_, err = io.ReadFull(r, key)
		}
		if err != nil {
			return nil, fmt.Errorf("its key for %s is damaged", some([]string{to.public}))
		}
		return key, nil
	}
	return nil, fmt.Errorf("it is encrypted for %s, but %s has the key for %s; add that key with sops updatekeys", some(wanted), keys.from,
		some(keys.public()))
}

// some lists a few public keys. A file may be for fifty sites, and a post-quantum key has 2,000 characters.
func some(keys []string) string {
	const most, length = 3, 62
	var shown []string
	for _, key := range keys[:min(len(keys), most)] {
		if len(key) > length {
			key = strings.ToValidUTF8(key[:length], "") + "..."
		}
		shown = append(shown, key)
	}
	if len(keys) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(shown, ", "), len(keys)-most)
	}
	return strings.Join(shown, ", ")
}

// rule returns a function that reports whether SOPS encrypts the value at a path. It says no if that depends on comments.
func (m metadata) rule() (func(path []string) bool, error) {
	if m["encrypted_comment_regex"] != "" || m["unencrypted_comment_regex"] != "" {
		return func([]string) bool { return false }, nil
	}
	for _, name := range []string{"encrypted_regex", "unencrypted_regex", "encrypted_suffix", "unencrypted_suffix"} {
		pattern := m[name]
		if pattern == "" {
			continue
		} else if strings.HasSuffix(name, "_suffix") {
			pattern = regexp.QuoteMeta(pattern) + "$"
		}
		re, err := regexp.Compile(pattern)
		if err != nil {
			return nil, fmt.Errorf("sops.%s: %w", name, err)
		}
		return func(path []string) bool {
			return slices.ContainsFunc(path, re.MatchString) == strings.HasPrefix(name, "encrypted")
		}, nil
	}
	return func(path []string) bool {
		return !slices.ContainsFunc(path, func(key string) bool { return strings.HasSuffix(key, "_unencrypted") })
	}, nil
}
