package oneoff

import (
	"encoding/csv"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/go-units"

	"warren.io/warren/apis/meta"
)

// field returns a setter that parses a value and writes it to a field.
func field[T any](at func(flagTarget) *T, parse func(string) (T, error)) setter {
	return func(t flagTarget, text string) (err error) {
		*at(t), err = parse(text)
		return err
	}
}

func text(s string) (string, error) { return s, nil }

func number[T int | int64](s string) (T, error) {
	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%q is not a non-negative number", s)
	}
	return T(n), nil
}

// size parses a size of Docker, in which 64m is 64Mi, or one of Warren.
func size(s string) (meta.Bytes, error) {
	if strings.HasSuffix(s, "i") {
		return meta.ParseBytes(s)
	}
	n, err := units.RAMInBytes(s)
	if err != nil {
		return 0, fmt.Errorf("%q is not a size; use a value like 64m or 1g", s)
	}
	return meta.Bytes(n), nil
}

func pointer[T any](parse func(string) (T, error)) func(string) (*T, error) {
	return func(s string) (*T, error) {
		v, err := parse(s)
		return &v, err
	}
}

// oneOf returns a parser for the keys of a map.
func oneOf[T any](words map[string]T) func(string) (T, error) {
	return func(s string) (T, error) {
		v, ok := words[s]
		if !ok {
			return v, fmt.Errorf("%q is not allowed; use one of %s", s, strings.Join(meta.SortedKeys(words), ", "))
		}
		return v, nil
	}
}

// list completes an option for a list of texts without duplicates. Spaces do not make two items differ.
func list[S ~[]T, T ~string](o option, at func(flagTarget) *S) option {
	is := func(value string) func(T) bool {
		return func(item T) bool {
			return strings.ReplaceAll(string(item), " ", "") == strings.ReplaceAll(value, " ", "")
		}
	}
	o.add = func(t flagTarget, value string) error {
		if !slices.ContainsFunc(*at(t), is(value)) {
			*at(t) = append(*at(t), T(value))
		}
		return nil
	}
	o.remove = func(t flagTarget, value string) error {
		*at(t) = without(*at(t), is(value))
		return nil
	}
	return o
}

// pairs completes an option for a map of texts.
func pairs[M ~map[string]V, V ~string](o option, at func(flagTarget) *M) option {
	o.add = func(t flagTarget, pair string) error {
		key, value, _ := strings.Cut(pair, "=")
		if strings.HasPrefix(key, reservedPrefix) {
			return errReserved(key)
		}
		put(at(t), key, V(value))
		return nil
	}
	o.remove = func(t flagTarget, pair string) error {
		key, _, _ := strings.Cut(pair, "=")
		if strings.HasPrefix(key, reservedPrefix) {
			return errReserved(key)
		}
		if delete(*at(t), key); len(*at(t)) == 0 {
			*at(t) = nil
		}
		return nil
	}
	return o
}

const reservedPrefix = "warren.io/"

func errReserved(key string) error {
	return fmt.Errorf("%s is reserved for warren; choose another key", key)
}

func put[M ~map[string]V, V any](m *M, key string, value V) {
	if *m == nil {
		*m = M{}
	}
	(*m)[key] = value
}

// without removes items. An empty result is nil, as in an object that was read.
func without[S ~[]T, T any](all S, is func(T) bool) S {
	if all = slices.DeleteFunc(all, is); len(all) == 0 {
		return nil
	}
	return all
}

// replace puts an item in the place of the first one that it matches, or at the end.
func replace[S ~[]T, T any](all S, item T, is func(T) bool) S {
	if i := slices.IndexFunc(all, is); i >= 0 {
		all[i] = item
		return all
	}
	return append(all, item)
}

// parseFields parses Docker's KEY=VALUE,KEY=VALUE. Each entry of known has a key and its synonyms, separated by spaces.
func parseFields(s string, known ...string) (map[string]string, error) {
	words, err := csv.NewReader(strings.NewReader(s)).Read()
	if err != nil {
		return nil, fmt.Errorf("%q is not a list of KEY=VALUE", s)
	}
	names, fields := map[string]string{}, map[string]string{}
	var allowed []string
	for _, entry := range known {
		synonyms := strings.Fields(entry)
		allowed = append(allowed, synonyms[0])
		for _, name := range synonyms {
			names[name] = synonyms[0]
		}
	}
	for _, word := range words {
		key, value, _ := strings.Cut(word, "=")
		name := names[strings.ToLower(key)]
		if name == "" {
			return nil, fmt.Errorf("%q is not supported; use %s", key, strings.Join(allowed, ", "))
		}
		fields[name] = value
	}
	return fields, nil
}

// isOn reports whether a field like readonly or readonly=true is set.
func isOn(fields map[string]string, key string) (bool, error) {
	value, ok := fields[key]
	if value == "" {
		return ok, nil
	}
	on, err := strconv.ParseBool(value)
	if err != nil {
		return false, fmt.Errorf("%s=%s: must be true or false", key, value)
	}
	return on, nil
}
