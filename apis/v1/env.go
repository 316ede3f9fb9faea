package v1

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"warren.io/warren/apis/meta"
)

var envName = meta.Pattern(`^[^=\x00-\x1f\x7f-\x9f]+$`)

const invalidEnvName = "%q is not a valid variable name; it must not be empty, or contain '=' or control characters"

// UnmarshalJSON accepts {NAME: value}, ["NAME=value", ...] and [{name, value}, ...]. Values are texts, numbers or booleans. {secret,
// key} takes the value from a Secret.
func (e *Env) UnmarshalJSON(data []byte) error {
	*e = nil
	switch data = bytes.TrimSpace(data); {
	case bytes.Equal(data, []byte("null")):
		return nil
	case len(data) > 0 && data[0] == '{':
		return e.fromMap(data)
	case len(data) > 0 && data[0] == '[':
		return e.fromList(data)
	}
	return fmt.Errorf("write a map {NAME: value} or a list of NAME=value")
}

func (e *Env) fromMap(data []byte) error {
	var m map[string]json.RawMessage
	if err := json.Unmarshal(data, &m); err != nil {
		return err
	}
	var p meta.Problems
	for _, name := range meta.SortedKeys(m) {
		v, err := EnvVar{}, error(nil)
		if m[name][0] == '{' {
			v, err = envFields(m[name], `text, or {secret: NAME, key: KEY}`)
			if err == nil && v.Name != "" {
				err = errors.New("already has a name; leave name out")
			}
		} else {
			v.Value, err = scalar(m[name])
		}
		if v.Name = name; err != nil {
			p.Add("."+name, "%v", err)
		}
		*e = append(*e, v)
	}
	return p.Err()
}

func (e *Env) fromList(data []byte) error {
	if vars, ok := plainEnv(string(data)); ok {
		*e = vars
		return nil
	}
	var items []json.RawMessage
	if err := json.Unmarshal(data, &items); err != nil {
		return err
	}
	var p meta.Problems
	for i, raw := range items {
		v, err := envItem(raw)
		if err != nil {
			p.Add(fmt.Sprintf("[%d]", i), "%v", err)
		}
		*e = append(*e, v)
	}
	return p.Err()
}

// plainEnv parses the form that this program writes, if nothing in it is escaped. That is most of what stores and lists contain, and
// it is many times faster than the general way. The variables share the memory of text.
func plainEnv(text string) (Env, bool) {
	vars := make(Env, 0, strings.Count(text, plainName))
	for rest := text; ; {
		var v EnvVar
		var ok bool
		before := byte('[')
		if len(vars) > 0 {
			before = ','
		}
		if rest == "" || rest[0] != before {
			return nil, false
		}
		if v.Name, rest, ok = plainText(rest[1:], plainName); !ok {
			return nil, false
		}
		if v.Value, rest, ok = plainText(rest, plainValue); !ok || rest == "" || rest[0] != '}' {
			return nil, false
		}
		if vars, rest = append(vars, v), rest[1:]; rest == "]" {
			return vars, true
		}
	}
}

const (
	plainName  = `{"name":"`
	plainValue = `,"value":"`
)

// plainText parses a text after a fixed prefix. It fails on escapes, and on bytes that JSON would change.
func plainText(s, begin string) (text, rest string, ok bool) {
	if s, ok = strings.CutPrefix(s, begin); !ok {
		return "", "", false
	}
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"':
			return s[:i], s[i+1:], true
		case c == '\\' || c < ' ' || c > '~':
			return "", "", false
		}
	}
	return "", "", false
}

func envItem(raw json.RawMessage) (EnvVar, error) {
	if raw[0] == '"' {
		var s string
		if err := json.Unmarshal(raw, &s); err != nil {
			return EnvVar{}, err
		}
		name, value, ok := strings.Cut(s, "=")
		if !ok {
			return EnvVar{}, fmt.Errorf("%q has no '='; write NAME=value", s)
		}
		if name != strings.TrimSpace(name) {
			return EnvVar{}, fmt.Errorf("the name %q begins or ends with a space; write NAME=value", name)
		}
		return EnvVar{Name: name, Value: value}, nil
	}
	return envFields(raw, "NAME=value, {name: NAME, value: text} or {name: NAME, secret: NAME, key: KEY}")
}

// envFields refuses unknown fields. With one more field in EnvVar, the last release could therefore not read services.
func envFields(raw json.RawMessage, form string) (EnvVar, error) {
	var v struct {
		Name, Secret, Key string
		Value             json.RawMessage
	}
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&v); err != nil {
		return EnvVar{}, fmt.Errorf("write %s", form)
	}
	out := EnvVar{Name: v.Name, Secret: v.Secret, Key: v.Key}
	if v.Value == nil {
		return out, nil
	}
	var err error
	out.Value, err = scalar(v.Value)
	return out, err
}

func scalar(raw json.RawMessage) (string, error) {
	switch raw[0] {
	case '"':
		var s string
		err := json.Unmarshal(raw, &s)
		return s, err
	case '{', '[':
		return "", fmt.Errorf("is a list or a map; a value is text, a number, true or false")
	case 'n':
		return "", nil
	}
	return string(raw), nil
}

func (e Env) validate(p *meta.Problems, path string) {
	seen := map[string]bool{}
	for i, v := range e {
		at := path + index(i)
		switch {
		case !envName().MatchString(v.Name):
			p.Add(at+".name", invalidEnvName, v.Name)
		case seen[v.Name]:
			p.Add(at+".name", "%s is set twice", v.Name)
		case strings.ContainsRune(v.Value, 0):
			p.Add(at+".value", "of %s contains a zero byte", v.Name)
		}
		v.checkSecret(p, at)
		seen[v.Name] = true
	}
}

// checkSecret checks that a variable has either a value or a key of a Secret.
func (v EnvVar) checkSecret(p *meta.Problems, at string) {
	switch {
	case v.Secret == "" && v.Key == "":
	case v.Secret == "":
		p.Add(at+".secret", "of %s is missing: the name of the Secret that has the key %s", v.Name, v.Key)
	case v.Value != "":
		p.Add(at+".value", "of %s is given along with a secret; write one of them", v.Name)
	case v.Key == "":
		p.Add(at+".key", "of %s is missing: it selects a value of secret %s", v.Name, v.Secret)
	default:
		if why := meta.CheckName(v.Secret); why != "" {
			p.Add(at+".secret", "%s", why)
		}
		checkDataKey(p, at+".key", v.Key)
	}
}
