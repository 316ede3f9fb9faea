package manifest

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/diff"
)

// FieldDiff is a FieldChange as it is shown to users. Invisible characters are escaped as in Go, such as \r.
type FieldDiff struct {
	// From and To are the values, or the sizes of files and of values with several lines. "" means that there is none.
	Path, From, To string
	// Lines are the hunks of a unified diff. Values of one line and binary files have none.
	Lines []string
}

// Diff returns the change as it is shown to users. It takes O(n log n) time for n lines.
func (c FieldChange) Diff() FieldDiff {
	d := FieldDiff{Path: visible(c.Path)}
	was, is, isFile := c.contents()
	if !isFile && !strings.Contains(was+is, "\n") {
		d.From, d.To = visible(c.From), visible(c.To)
		return d
	}
	d.From, d.To = sizeOf(was), sizeOf(is)
	if strings.Contains(was+is, "\x00") {
		d.To = strings.TrimPrefix(d.To+" (binary)", " ")
		return d
	}
	const headerLines = 3
	lines := slices.Collect(strings.Lines(string(diff.Diff("", []byte(was), "", []byte(is)))))
	for _, line := range lines[min(headerLines, len(lines)):] {
		d.Lines = append(d.Lines, visible(strings.TrimSuffix(line, "\n")))
	}
	return d
}

// contents returns the two values as texts to compare. isFile is set for binaryData, which also has all text that is
// not in UTF-8.
func (c FieldChange) contents() (was, is string, isFile bool) {
	if strings.HasPrefix(c.Path, "spec.binaryData.") {
		from, fromErr := base64.StdEncoding.DecodeString(c.From)
		to, toErr := base64.StdEncoding.DecodeString(c.To)
		if fromErr == nil && toErr == nil {
			return string(from), string(to), true
		}
	}
	// A command may have a script among its words.
	from, to := wordsOf(c.From), wordsOf(c.To)
	areLists := (from != nil || c.From == "") && (to != nil || c.To == "")
	hasScript := slices.ContainsFunc(slices.Concat(from, to), func(word string) bool { return strings.Contains(word, "\n") })
	if areLists && hasScript && asLines(from) != asLines(to) {
		return asLines(from), asLines(to), false
	}
	return c.From, c.To, false
}

// wordsOf returns the items of a list of strings in JSON, or nil for any other value.
func wordsOf(value string) (words []string) {
	if json.Unmarshal([]byte(value), &words) != nil {
		return nil
	}
	return words
}

func asLines(words []string) string {
	if len(words) == 0 {
		return ""
	}
	return strings.Join(words, "\n") + "\n"
}

func sizeOf(text string) string {
	switch len(text) {
	case 0:
		return ""
	case 1:
		return "1 byte"
	}
	return fmt.Sprintf("%d bytes", len(text))
}

// visible escapes the characters that could hide a difference or forge other output. It keeps tabs.
func visible(text string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		char, isInvalid := text[:size], r == utf8.RuneError && size == 1
		if isInvalid || r != '\t' && !unicode.IsGraphic(r) {
			char = strings.Trim(strconv.Quote(char), `"`)
		}
		b.WriteString(char)
		text = text[size:]
	}
	return b.String()
}
