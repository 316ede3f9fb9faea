package compose

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/runtime/manifest/textfile"
)

// envTree has the env files of a project. They share its budget, since each service may name the same ones again.
type envTree struct {
	Tree
	budget *budget
}

// ReadFile implements Tree.
func (t envTree) ReadFile(name string) ([]byte, error) {
	data, err := t.Tree.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return data, t.budget.spend(size{text: len(data)})
}

// envText decodes an env file, unless Compose can read it: a line ending within quotes belongs to the value, and a
// comment may be in a code page.
func envText(data []byte) ([]byte, error) {
	hasZeros := bytes.IndexByte(data, 0) >= 0 // as UTF-16 has
	if hasZeros || bytes.HasSuffix(data, []byte("\n\x1a")) || bytes.Contains(data, []byte("\n\ufeff")) {
		return textfile.Decode(data)
	}
	return data, nil
}

// parseEnv parses an env file within the budget of its project, or else within one of its own.
func parseEnv(tree Tree, data []byte, file, format string, into types.Mapping, lookup dotenv.LookupFn) error {
	b := &budget{}
	if t, ok := tree.(envTree); ok {
		b = t.budget
	}
	withEarlier := func(name string) (string, bool) { // the library would take these without asking
		if value, ok := lookup(name); ok {
			return value, true
		}
		return into.Resolve(name)
	}
	before := len(into)
	var mistake error
	err := b.expand(string(data), withEarlier, func(paid template.Mapping) error {
		mistake = dotenv.ParseWithFormat(bytes.NewReader(data), file, into, dotenv.LookupFn(paid), format)
		return b.spend(size{values: len(into) - before})
	})
	if err != nil {
		return fmt.Errorf("env file %s: %w", file, err)
	}
	if mistake == nil && !utf8.Valid(data) {
		return checkValuesAreText(file, into)
	}
	return mistake
}

// checkValuesAreText refuses a value in a code page, which the program would get as other characters.
func checkValuesAreText(file string, values types.Mapping) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !utf8.ValidString(values[name]) {
			return fmt.Errorf("env file %s: the value of %s is not UTF-8, as in a code page of Windows; "+
				"save the file as UTF-8", file, name)
		}
	}
	return nil
}
