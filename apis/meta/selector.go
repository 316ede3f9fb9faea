package meta

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Selector is a list of requirements on labels, all of which must be met.
type Selector []Requirement

// Requirement requires that Key exists and, unless Values is nil, has one of these values. Not negates it.
type Requirement struct {
	Key    string
	Values []string
	Not    bool
}

// maxSelector limits the length of a selector in bytes.
const maxSelector = 4096

var (
	selectorKey   = `([-A-Za-z0-9_./]+)`
	selectorValue = `([-A-Za-z0-9_.]*)`
	selectorForms = []func() *regexp.Regexp{
		Pattern(`^(!?)\s*` + selectorKey + `$`),
		Pattern(`^` + selectorKey + `\s+(!?)exists$`),
		Pattern(`^` + selectorKey + `\s*(=|==|!=)\s*` + selectorValue + `$`),
		Pattern(`^` + selectorKey + `\s+(in|notin)\s*\(([-A-Za-z0-9_.,\s]*)\)$`),
	}
)

// ParseSelector parses selectors like app=web,tier!=db,env in (a,b),zone notin (c),present,!absent. The last two can also be written
// present exists and absent !exists. As in Kubernetes, != and notin match objects without the label, too.
func ParseSelector(text string) (Selector, error) {
	if len(text) > maxSelector {
		return nil, fmt.Errorf("label selector: has %d characters; at most %d are allowed", len(text), maxSelector)
	}
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	var out Selector
	for _, part := range splitRequirements(text) {
		d, ok := ParseRequirement(part)
		if !ok {
			return nil, fmt.Errorf("label selector: cannot parse %q; write key=value, key!=value, key in (a,b), key notin (a,b), key or !key, joined by commas", part)
		}
		out = append(out, d)
	}
	return out, nil
}

// ParseRequirement parses one part of a selector.
func ParseRequirement(s string) (d Requirement, ok bool) {
	s = strings.TrimSpace(s)
	if m := selectorForms[0]().FindStringSubmatch(s); m != nil {
		return Requirement{Key: m[2], Not: m[1] == "!"}, true
	}
	if m := selectorForms[1]().FindStringSubmatch(s); m != nil {
		return Requirement{Key: m[1], Not: m[2] == "!"}, true
	}
	if m := selectorForms[2]().FindStringSubmatch(s); m != nil {
		return Requirement{Key: m[1], Not: m[2] == "!=", Values: []string{m[3]}}, true
	}
	if m := selectorForms[3]().FindStringSubmatch(s); m != nil {
		d := Requirement{Key: m[1], Not: m[2] == "notin", Values: []string{}}
		for v := range strings.SplitSeq(m[3], ",") {
			d.Values = append(d.Values, strings.TrimSpace(v))
		}
		return d, true
	}
	return Requirement{}, false
}

// splitRequirements splits at commas outside of parentheses.
func splitRequirements(s string) []string {
	var out []string
	depth, from := 0, 0
	for i, c := range s {
		switch {
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == ',' && depth == 0:
			out, from = append(out, s[from:i]), i+1
		}
	}
	return append(out, s[from:])
}

// Matches reports whether labels meet all requirements.
func (s Selector) Matches(labels map[string]string) bool {
	for _, d := range s {
		if v, there := labels[d.Key]; !d.Matches(v, there) {
			return false
		}
	}
	return true
}

// Matches reports whether the requirement is met by a value, or by a missing key.
func (d Requirement) Matches(value string, there bool) bool {
	return (there && (d.Values == nil || slices.Contains(d.Values, value))) != d.Not
}
