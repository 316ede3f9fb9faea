package dockerapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
)

// filter returns the test that one of its values stands for.
type filter[T any] func(value string) (func(T) bool, error)

// selection has the tests of a request by the names of their filters.
type selection[T any] map[string][]func(T) bool

// parseFilters reads the parameter filters. Its values are lists, or sets as Go's clients write them.
func parseFilters[T any](r *http.Request, known map[string]filter[T]) (selection[T], error) {
	text := []byte(cmp.Or(r.FormValue("filters"), "{}"))
	lists, sets := map[string][]string{}, map[string]map[string]bool{}
	if json.Unmarshal(text, &sets) == nil {
		for name, set := range sets {
			lists[name] = meta.SortedKeys(set)
		}
	} else if json.Unmarshal(text, &lists) != nil {
		return nil, rpc.Invalid(`filters: write JSON like {"label": ["app=shop"]}`)
	}
	wanted := selection[T]{}
	for name, values := range lists {
		if known[name] == nil {
			return nil, rpc.Invalid("invalid filter '%s'; use one of %s", name, strings.Join(meta.SortedKeys(known), ", "))
		}
		for _, value := range values {
			test, err := known[name](value)
			if err != nil {
				return nil, rpc.Invalid("invalid filter '%s=%s': %v", name, value, err)
			}
			wanted[name] = append(wanted[name], test)
		}
	}
	return wanted, nil
}

// match reports whether something has all the labels, and passes one test of each other filter.
func (s selection[T]) match(x T) bool {
	for name, tests := range s {
		passed := 0
		for _, test := range tests {
			if test(x) {
				passed++
			}
		}
		if passed == 0 || name == "label" && passed < len(tests) {
			return false
		}
	}
	return true
}

// where is a filter that takes any value.
func where[T any](test func(x T, value string) bool) filter[T] {
	return func(value string) (func(T) bool, error) {
		return func(x T) bool { return test(x, value) }, nil
	}
}

// oneOf is a filter for a property with a few values.
func oneOf[T any, V ~string](property func(T) V, validate func(V) error) filter[T] {
	return func(value string) (func(T) bool, error) {
		return func(x T) bool { return property(x) == V(value) }, validate(V(value))
	}
}

// whether is a filter that takes true or false.
func whether[T any](property func(T) bool) filter[T] {
	return func(value string) (func(T) bool, error) {
		want, err := strconv.ParseBool(value)
		if err != nil {
			return nil, errors.New("write true or false")
		}
		return func(x T) bool { return property(x) == want }, nil
	}
}

// matchNone is the test for what does not exist here.
func matchNone[T any](T, string) bool { return false }

// matching is a filter whose values are regular expressions. As in Docker, an invalid one matches nothing.
func matching[T any](names func(T) []string) filter[T] {
	return func(value string) (func(T) bool, error) {
		pattern, err := regexp.Compile(value)
		isValid := err == nil
		return func(x T) bool { return isValid && slices.ContainsFunc(names(x), pattern.MatchString) }, nil
	}
}

// hasLabel takes KEY or KEY=VALUE.
func hasLabel(labels map[string]string, label string) bool {
	key, want, hasValue := strings.Cut(label, "=")
	value, ok := labels[key]
	return ok && (!hasValue || value == want)
}
