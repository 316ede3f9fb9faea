package manifest

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/routing"
)

// CheckIngressSecrets returns warnings about the Secrets among some documents that an Ingress among them cannot use.
// They quote no value.
func CheckIngressSecrets(docs []Document) (warnings []Problem) {
	byKey := map[meta.Key]Document{}
	for _, d := range docs {
		byKey[d.Object.Key()] = d
	}
	for _, d := range docs {
		ing, ok := d.Object.(*v1.Ingress)
		if !ok {
			continue
		}
		check := func(name, use string, judge func(*v1.SecretSpec) error) {
			at := byKey[meta.Key{Kind: v1.SecretKind.Name, Name: name}]
			secret, ok := at.Object.(*v1.Secret)
			if !ok {
				return
			}
			if err := judge(&secret.Spec); err != nil {
				p := Problem{File: at.File, Line: at.Line, Object: nameOf(secret)}
				p.Reason = fmt.Sprintf("for %s of %s: %v", use, ing.Key(), err)
				if !slices.Contains(warnings, p) {
					warnings = append(warnings, p)
				}
			}
		}
		for _, r := range ing.Spec.Rules {
			if a := r.BasicAuth; a != nil {
				check(a.Secret, "basicAuth", func(s *v1.SecretSpec) error { return checkPasswords(s, a.FileKey()) })
			}
		}
		for _, t := range ing.Spec.TLS {
			check(t.Secret, "TLS", checkKeyPair)
		}
	}
	return warnings
}

func checkPasswords(s *v1.SecretSpec, key string) error {
	file, known := writtenValue(s, key)
	if !known {
		return nil
	}
	if _, err := routing.ParsePasswords(string(file)); err != nil {
		return fmt.Errorf("key %s: %w", key, err)
	}
	return nil
}

func checkKeyPair(s *v1.SecretSpec) error {
	chain, chainKnown := writtenValue(s, v1.TLSCert)
	key, keyKnown := writtenValue(s, v1.TLSKey)
	if !chainKnown || !keyKnown {
		return nil
	}
	if _, err := tls.X509KeyPair(chain, key); err != nil {
		return fmt.Errorf("%s and %s are not a PEM certificate and its key: %s",
			v1.TLSCert, v1.TLSKey, strings.TrimPrefix(err.Error(), "tls: "))
	}
	return nil
}

// writtenValue returns the value that a manifest gives a key, or nil. It is unknown if the key keeps the cluster's value.
func writtenValue(s *v1.SecretSpec, key string) (value []byte, known bool) {
	if text, ok := s.StringData.Values[key]; ok {
		return []byte(text), true
	}
	if blob, ok := s.Data.Values[key]; ok {
		return blob, true
	}
	return nil, !slices.ContainsFunc(s.Keys, func(k v1.DataKey) bool { return k.Name == key })
}
