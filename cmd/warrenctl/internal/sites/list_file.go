package sites

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest/textfile"
)

// row is a line of the list of a fleet. It has a site, but may have no box yet.
type row struct {
	candidate
	line int
	// empty names the variables whose cells are empty.
	empty []string
	// refusal is set if a cell has a spreadsheet's error or rewritten number, which would take the place of a real value.
	refusal error
}

func (x row) listLine() ctl.ListLine { return ctl.ListLine{Number: x.line, Empty: x.empty} }

// fleetList is the CSV file of --list.
type fleetList struct {
	// columns are lower-case words, label.KEY, variables, or "" for those that mean nothing.
	columns []string
	rows    []row
	// warnings begin with their line, like the errors of parseList. Neither quotes a variable.
	warnings []string
}

const (
	// labelPrefix begins the columns of a list that are labels. Those in capitals are variables.
	labelPrefix = "label."
	// maxTitleLines limits the search for the names of the columns.
	maxTitleLines = 50
)

var (
	variableName = regexp.MustCompile(`^[A-Z_][A-Z0-9_]*$`)
	// scientific is how a spreadsheet saves a long number, without its last digits.
	scientific = regexp.MustCompile(`^\d(?:[.,](\d+))?[eE]\+\d+$`)
	// formulaError is what a spreadsheet makes of a text that begins with =, + or -.
	formulaError = regexp.MustCompile(`^(#[\p{Lu}/0]+[?!]|#N/[ABD]|#NV|Err:\d{3})$`)
)

// readList reads a list, and prints its warnings. Rows begin as base.
func (o *office) readList(file string, base candidate) (fleetList, error) {
	text, err := textfile.Read(file)
	if err != nil {
		return fleetList{}, fmt.Errorf("--list: %w", err)
	}
	l, err := parseList(text, base)
	if err != nil {
		return l, ctl.WithHint(fmt.Errorf("%s:%w", file, err), enrollmentHelp)
	}
	for _, warning := range l.warnings {
		o.Note("warning: %s:%s", file, warning)
	}
	return l, nil
}

// parseList reads a list as spreadsheets save it.
func parseList(text []byte, base candidate) (l fleetList, _ error) {
	title, separator, ok := findHeader(text)
	if !ok {
		return l, errors.New("1: no line names the columns, such as serial and site")
	}
	blanked := bytes.Repeat([]byte("\n"), bytes.Count(text[:title], []byte("\n"))) // keeps the numbers of the lines
	r := newListReader(append(blanked, text[title:]...), separator)
	for {
		cells, err := r.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if parse, ok := errors.AsType[*csv.ParseError](err); ok { // a text in memory has no other errors
			return l, fmt.Errorf("%d: %w", parse.StartLine, parse.Err)
		}
		line, _ := r.FieldPos(0)
		if l.columns == nil {
			err = l.setColumns(line, cells)
		} else {
			err = l.addRow(line, cells, base)
		}
		if err != nil {
			return l, fmt.Errorf("%d: %w", line, err)
		}
	}
	return l, nil
}

func newListReader(text []byte, separator rune) *csv.Reader {
	r := csv.NewReader(bytes.NewReader(text))
	r.Comma, r.TrimLeadingSpace, r.FieldsPerRecord = separator, separator != '\t', -1
	return r
}

// findHeader returns where the names of the columns begin, and what separates them. Titles and Excel's sep=; come
// before. A title may have the word site, too, so the line that names the most columns wins.
func findHeader(text []byte) (offset int, separator rune, ok bool) {
	best, at, lines := 0, 0, 0
	for line := range bytes.Lines(text) {
		for _, s := range ",;\t" {
			cells, _ := newListReader(text[at:], s).Read() // what cannot be read is no header
			names := slices.DeleteFunc(ctl.Collect(cells, columnOf), func(name string) bool { return name == "" })
			if !slices.Contains(names, "site") {
				continue
			}
			if slices.Contains(names, "serial") {
				return at, s, true
			}
			if len(names) > best {
				best, offset, separator = len(names), at, s
			}
		}
		at, lines = at+len(line), lines+1
		if lines == maxTitleLines {
			break
		}
	}
	return offset, separator, best > 0
}

// columnOf returns the name of a column in the form that setCell expects.
func columnOf(cell string) string {
	name := strings.TrimSpace(cell)
	switch lower := strings.ToLower(name); {
	case slices.Contains([]string{"serial", "site", "role", "node"}, lower):
		return lower
	case strings.HasPrefix(lower, labelPrefix):
		return labelPrefix + name[len(labelPrefix):]
	case variableName.MatchString(name):
		return name
	}
	return ""
}

func (l *fleetList) warn(line int, format string, args ...any) {
	l.warnings = append(l.warnings, fmt.Sprintf("%d: %s", line, fmt.Sprintf(format, args...)))
}

func (l *fleetList) setColumns(line int, cells []string) error {
	l.columns = ctl.Collect(cells, columnOf)
	for i, name := range l.columns {
		if name == "" {
			l.warn(line, "ignoring the column %q, which is not role, node, label.KEY or a variable in capitals",
				strings.TrimSpace(cells[i]))
		} else if slices.Contains(l.columns[:i], name) {
			return fmt.Errorf("column %d has the same name as an earlier one", i+1)
		}
	}
	l.warnings = slices.Compact(l.warnings) // of the empty columns at the right
	return nil
}

func isBlank(cells []string) bool { return strings.TrimSpace(strings.Join(cells, "")) == "" }

func (l *fleetList) addRow(line int, cells []string, base candidate) error {
	if len(cells) > len(l.columns) && !isBlank(cells) { // even if the last are empty, values may be in the wrong columns
		return fmt.Errorf("has %d cells, but there are %d columns; put a value with a separator in quotes, or remove the empty cells at the end",
			len(cells), len(l.columns))
	}
	if isRepeatedHeader := slices.Equal(ctl.Collect(cells, columnOf), l.columns); isRepeatedHeader || isBlank(cells) {
		return nil
	}
	next := row{candidate: base, line: line}
	next.labels, next.values = map[string]string{}, map[string]string{}
	maps.Copy(next.labels, base.labels)
	maps.Copy(next.values, base.values)
	for i, cell := range cells {
		column, cell := l.columns[i], strings.TrimSpace(cell)
		next.setCell(column, cell)
		if cell == "" && variableName.MatchString(column) {
			next.empty = append(next.empty, column)
		}
		if column != "" && column != "serial" && formulaError.MatchString(cell) {
			next.refusal = fmt.Errorf("%s has a spreadsheet's error in line %d of the list; %s", column, line, formatAsText)
		} else if looksRewritten(column, cell) {
			next.refusal = fmt.Errorf("%s has a number that a spreadsheet has rewritten in line %d of the list; %s", column, line, formatAsText)
		}
	}
	if next.site == "" {
		l.warn(line, "skipping a line without a site")
		return nil
	}
	isFounder := func(r row) bool { return r.site == next.site && r.role == "" }
	if i := slices.IndexFunc(l.rows, isFounder); i >= 0 && next.role == "" {
		return fmt.Errorf("line %d has the first box of %s; give this one a role", l.rows[i].line, next.site)
	}
	l.rows = append(l.rows, next)
	return nil
}

// looksRewritten leaves serial numbers to be compared with the boxes. Only a key is suspect for a point or a comma,
// since another value may be a version or an address.
func looksRewritten(column, cell string) bool {
	if column == "" || column == "serial" {
		return false
	}
	isFormatted := decorated.MatchString(cell) && strings.Trim(cell, "0123456789") != ""
	return scientific.MatchString(cell) || isFormatted && secretColumn.MatchString(column)
}

const formatAsText = "format the column as text, and enter the value again"

// setCell leaves the value of the flag for an empty cell.
func (x *candidate) setCell(column, cell string) {
	switch label, isLabel := strings.CutPrefix(column, labelPrefix); {
	case cell == "", column == "":
	case column == "serial":
		x.box = cell
	case column == "site":
		x.site = cell
	case column == "role":
		x.role = strings.ToLower(cell)
	case column == "node":
		x.node = cell
	case isLabel:
		x.labels[label] = cell
	default:
		x.values[column] = cell
	}
}

// decorated is a number with a spreadsheet's apostrophe, separators of thousands, or decimal places.
var decorated = regexp.MustCompile(`^'?(\d+|\d{1,3}(?:[.,\pZ]\d{3})+)(?:[.,]00?)?$`)

// isRewritten reports whether a spreadsheet would save a serial number as a cell.
func isRewritten(serial, cell string) bool {
	const precision = 15 // the digits that a spreadsheet keeps
	if found := scientific.FindStringSubmatch(cell); found != nil {
		number, err := strconv.ParseFloat(serial, 64)
		return err == nil && strings.EqualFold(strconv.FormatFloat(number, 'E', len(found[1]), 64), strings.Replace(cell, ",", ".", 1))
	}
	found := decorated.FindStringSubmatch(cell)
	if found == nil || serial == "" {
		return false
	}
	digits := cmp.Or(strings.TrimLeft(serial, "0"), "0")
	kept := digits[:min(len(digits), precision)] + strings.Repeat("0", max(len(digits)-precision, 0))
	groups := strings.FieldsFunc(found[1], func(r rune) bool { return !unicode.IsDigit(r) })
	return slices.Contains([]string{serial, digits, kept}, strings.Join(groups, ""))
}
