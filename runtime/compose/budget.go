package compose

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
)

// The library cannot be interrupted, and a few lines can keep it busy for hours or fill the memory of a manager. So
// what it would make of its input is measured first.
const (
	maxText     = 16 << 20  // bytes of a project, with everything expanded
	maxValues   = 250_000   // of a project, with everything expanded
	maxPorts    = 100_000   // in the ranges of a project: the library makes a map of each
	maxMerged   = 2_000_000 // values that the library validates, which after each document are all so far
	maxChains   = 1_000_000 // of depends_on: the library follows each one in search of a cycle
	maxVariable = 1 << 20   // bytes of a variable that is used
	maxRepeated = 4 << 20   // bytes that the errors about one text quote
	maxDefaults = 256       // in a line
	maxDepth    = 64        // nested maps and lists
	maxEntries  = 5000      // keys of a map, or aliases and tags of a file: the library compares them in pairs
)

// size is what a part of a project expands to.
type size struct{ text, values, ports int }

func (s size) plus(t size) size { return size{s.text + t.text, s.values + t.values, s.ports + t.ports} }

// budget counts what a project has expanded to so far.
type budget struct {
	used   size
	merged int
}

func errLimit(format string, args ...any) error {
	return fmt.Errorf("%s: warrenctl help limits", fmt.Sprintf(format, args...))
}

// spend fails if the project has become too large.
func (b *budget) spend(s size) error {
	const expands = "with its variables, aliases, extends and include, the project expands to more than "
	b.used = b.used.plus(s)
	switch {
	case b.used.text > maxText:
		return errLimit(expands+"%d MiB", maxText>>20)
	case b.used.values > maxValues:
		return errLimit(expands+"%d values", maxValues)
	case b.used.ports > maxPorts:
		return errLimit("the ranges of the project have more than %d ports", maxPorts)
	}
	return nil
}

// defaults matches the start of ${A:-b} and its like, and the octal escapes with which an env file can spell one.
var defaults = regexp.MustCompile(`(?i)\$\{[a-z0-9_]+:?[-+?]|\\0[0-7]{3}`)

// spendDefaults pays for the variables with a default. For each, nested or not, the library reads the rest of the
// line again.
func (b *budget) spendDefaults(text string) error {
	again := 0
	for line := range strings.Lines(text) {
		all := defaults.FindAllStringIndex(line, maxDefaults+1)
		if len(all) > maxDefaults {
			return errLimit("a line has more than %d variables with a default, like ${A:-b}", maxDefaults)
		}
		for _, found := range all {
			again += len(line) - found[0]
		}
	}
	return b.spend(size{text: again})
}

// dollars matches a variable in braces, the start of one with a default, $$, and then what may begin an invalid one:
// any other ${, and the escapes of an env file that may make one.
var dollars = regexp.MustCompile(`\$\{[A-Za-z_]\w*(?:\}|(:?[-+?]))|\$\$|(\$\{|\\\$\$|\\0[0-7]{3})`)

// repeated returns how many bytes the errors about a text may repeat: the library quotes all of it for each invalid ${.
// The text has passed spendDefaults.
func repeated(text string) int {
	invalid := 0
	for _, found := range dollars.FindAllStringSubmatchIndex(text, -1) {
		hasDefault, isInvalid := found[2] >= 0, found[4] >= 0
		if isInvalid || hasDefault && !isClosed(text[found[1]:]) {
			invalid++
		}
	}
	return max(invalid-1, 0) * len(text)
}

// isClosed reports whether a default ends in its line. In an env file, an escape may end the line.
func isClosed(rest string) bool {
	end := strings.IndexAny(rest, "}\n\\")
	return end >= 0 && rest[end] == '}'
}

// expand calls replace, which replaces the variables of a text, with a lookup that pays for each value.
func (b *budget) expand(text string, lookup template.Mapping, replace func(template.Mapping) error) error {
	exceeded := b.spendDefaults(text)
	if exceeded != nil {
		return exceeded
	}
	if repeated(text) > maxRepeated {
		return errLimit("has too many ${ that begin no valid variable; write $${ for the literal text")
	}
	err := replace(func(name string) (string, bool) {
		value, ok := lookup(name)
		if exceeded == nil {
			exceeded = b.spendVariable(name, value)
		}
		if exceeded != nil {
			return "", true // a lookup cannot fail, but with empty values the library ends soon
		}
		return value, ok
	})
	if exceeded != nil {
		return exceeded
	}
	return err
}

func (b *budget) spendVariable(name, value string) error {
	if len(value) > maxVariable {
		return errLimit("$%s expands to more than %d MiB", name, maxVariable>>20)
	}
	return b.spend(size{text: len(value)})
}

// substitute replaces the variables of a text.
func (b *budget) substitute(text string, lookup template.Mapping) (out string, err error) {
	err = b.expand(text, lookup, func(paid template.Mapping) (err error) {
		out, err = template.Substitute(text, paid)
		return err
	})
	return out, err
}

// checkChains fails if there are too many ways to follow depends_on.
func checkChains(services model) error {
	known := map[string]int{}
	var count func(names model) int
	count = func(names model) (sum int) {
		for name := range names {
			if known[name] == 0 {
				known[name] = 1 // ends a cycle, which the library reports
				known[name] = 1 + count(section(section(services, name), "depends_on"))
			}
			sum = min(sum+known[name], maxChains+1)
		}
		return sum
	}
	if count(services) > maxChains {
		return errLimit("depends_on forms more than %d chains; leave out what follows from other entries", maxChains)
	}
	return nil
}
