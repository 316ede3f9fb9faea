package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// syntax reports a syntax error in the words of the parser, or in better ones if the cause is a common one.
func (r *reader) syntax(file string, p part, err error) {
	form := "YAML"
	line, reason := explain(p.text, err)
	if jsonish.Match(p.text) && !errors.As(err, &errSurplus{}) {
		form = "JSON"
		line, reason = explainJSON(p.text)
	}
	lines := bytes.Count(bytes.TrimRight(p.text, "\n"), []byte("\n")) + 1
	r.fail(file, p.before+min(line, lines), "is not valid %s: %s", form, redactReason(p.text, reason))
}

var jsonish = regexp.MustCompile(`^(---)?\s*\{\s*"`)

// where returns the line and the reason of a parser error. For an open quote or bracket, that is its line.
func where(err error) (line int, reason string) {
	wrong, ok := errors.AsType[*yaml.LoadError](err)
	switch {
	case !ok:
		return 1, err.Error()
	case wrong.ContextMark.Line > 1:
		return wrong.ContextMark.Line, wrong.Message
	}
	return max(wrong.Mark.Line, 1), wrong.Message
}

// explain returns the line and the reason of a parser error.
func explain(text []byte, err error) (int, string) {
	if surplus := (errSurplus{}); errors.As(err, &surplus) {
		return surplus.line, err.Error()
	}
	line, reason := where(err)
	if n := slipped(text, err); n > 0 {
		return n, "no line above has the same indentation"
	}
	tab := tabbed(text, line)
	if strings.Contains(reason, "tab character") || tab == line && strings.Contains(reason, "cannot start any token") {
		return max(tab, line), "a tab is used for indentation; YAML allows spaces only"
	}
	if n, what := pasted(text, line); what != "" {
		return n, what
	}
	return line, reason
}

// slipped returns the line at which the parser has missed a key, if no line above has the same indentation, or 0.
func slipped(text []byte, err error) int {
	wrong, ok := errors.AsType[*yaml.LoadError](err)
	if !ok || wrong.Message != "did not find expected key" {
		return 0
	}
	lines, n := bytes.SplitAfter(text, []byte("\n")), wrong.Mark.Line-1
	indent := func(line []byte) int { return len(line) - len(bytes.TrimLeft(line, " ")) }
	if n >= len(lines) || slices.ContainsFunc(lines[:n], func(l []byte) bool { return indent(l) == indent(lines[n]) }) {
		return 0
	}
	return n + 1
}

// pasted finds characters that web pages, chats and git add to a text, in the line of an error or the one above.
func pasted(text []byte, line int) (int, string) {
	n := 0
	for l := range bytes.Lines(text) {
		switch n++; {
		case n < line-1 || n > line:
		case bytes.HasPrefix(bytes.TrimSpace(l), []byte("```")):
			return n, "``` belongs to the page that this was copied from; leave the line out"
		case bytes.HasPrefix(l, []byte("<<<<<<< ")):
			return n, "git has marked a conflict here; resolve it"
		case bytes.ContainsAny(l, "\u00a0\u2007\u202f\u3000\u200b"):
			return n, "there is a no-break or other special space, as in texts copied from web pages; type a normal one"
		}
	}
	return 0, ""
}

// tabbed returns the first line from a given one on that is indented with a tab, or 0.
func tabbed(text []byte, from int) int {
	n := 0
	for line := range bytes.Lines(text) {
		n++
		if blank := len(line) - len(bytes.TrimLeft(line, " \t")); n >= from && bytes.IndexByte(line[:blank], '\t') >= 0 {
			return n
		}
	}
	return 0
}

// explainJSON returns the line and the reason of a syntax error in JSON.
func explainJSON(text []byte) (int, string) {
	text = bytes.TrimPrefix(text, []byte("---"))
	var v json.RawMessage
	var wrong *json.SyntaxError
	dec := json.NewDecoder(bytes.NewReader(text))
	err := dec.Decode(&v)
	for err == nil {
		err = dec.Decode(&v)
	}
	if !errors.As(err, &wrong) {
		return bytes.Count(bytes.TrimSpace(text), []byte("\n")) + 1, "unexpected end of file; a bracket or a quote is not closed"
	}
	line := bytes.Count(text[:min(int(wrong.Offset), len(text))], []byte("\n")) + 1
	reason := wrong.Error()
	if before, found := strings.CutSuffix(reason, " after object key:value pair"); found {
		reason = "a ',' is missing before" + strings.TrimPrefix(before, "invalid character")
	} else if before, found := strings.CutSuffix(reason, " after array element"); found {
		reason = "a ',' is missing before" + strings.TrimPrefix(before, "invalid character")
	}
	return line, reason
}

// isSecretOrConfig matches documents whose values are not quoted in errors (Secrets), or may be templates (Configs).
var isSecretOrConfig = regexp.MustCompile(`(?m)^\s*"?kind"?:\s*["']?(Secret|Config)\b`)

// redactReason rewords a problem so that it does not quote a value that begins with a special character.
func redactReason(text []byte, reason string) string {
	switch {
	case !isSecretOrConfig.Match(text):
	case strings.HasPrefix(reason, "unknown anchor "):
		return "a string that begins with '*' needs quotes"
	case strings.HasPrefix(reason, "the tag !") && !strings.HasPrefix(reason, "the tag !!"):
		return "a string that begins with '!' needs quotes"
	}
	return reason
}
