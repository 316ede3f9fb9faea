package ctl

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"warren.io/warren/apis/meta"
)

// colourSequence matches the only escape sequence that is passed on to terminals. Programs use it in their logs, and it only
// changes the colour. partialColour matches the beginning of one.
var (
	colourSequence = meta.Pattern(`^\x1b\[[0-9;:]{0,32}m`)
	partialColour  = meta.Pattern(`^\x1b(\[[0-9;:]{0,32})?$`)
)

// escapeControls makes text from tasks and other users safe for a terminal: control characters and marks that change the writing
// direction could hide or forge other text. They are escaped as in Go and JSON, such as \x1b and \u202e. rest is an incomplete
// character at the end, to be continued by the next text.
func escapeControls(text string) (shown, rest string) {
	if !strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && (r < ' ' || r > '~') }) {
		return text, ""
	}
	var b strings.Builder
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRuneInString(text[i:])
		switch {
		case r == utf8.RuneError && n == 1 && !utf8.FullRuneInString(text[i:]), r == '\x1b' && partialColour().MatchString(text[i:]), text[i:] == "\r":
			return b.String(), text[i:]
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `\x%02x`, text[i])
		case r == '\x1b' && colourSequence().MatchString(text[i:]):
			n = len(colourSequence().FindString(text[i:]))
			b.WriteString(text[i : i+n])
		case r == '\r' && strings.HasPrefix(text[i:], "\r\n"):
			b.WriteByte('\r') // a line ending of programs with a terminal
		case r == '\n', r == '\t', !unicode.IsControl(r) && !unicode.Is(unicode.Bidi_Control, r):
			b.WriteString(text[i : i+n])
		case r < 0x80:
			fmt.Fprintf(&b, `\x%02x`, r)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
		i += n
	}
	return b.String(), ""
}

// terminalWriter writes the results and remembers whether a write has failed, since half a list is not a success.
type terminalWriter struct {
	out      io.Writer
	terminal bool // escape control characters
	rest     string
	err      error
}

// Write implements io.Writer.
func (o *terminalWriter) Write(b []byte) (int, error) {
	if !o.terminal {
		return o.writeRaw(b)
	}
	shown, rest := escapeControls(o.rest + string(b))
	o.rest = rest
	_, err := o.writeRaw([]byte(shown))
	return len(b), err
}

// flush writes the incomplete rest.
func (o *terminalWriter) flush() {
	if o.rest != "" {
		_, _ = o.writeRaw([]byte(EscapeAll(o.rest)))
	}
}

func (o *terminalWriter) writeRaw(b []byte) (int, error) {
	n, err := o.out.Write(b)
	if o.err == nil {
		o.err = err
	}
	return n, err
}

// RawOutput returns the output without escaping, for programs that control the terminal, such as a shell in a task.
func (p *Program) RawOutput() io.Writer {
	if o, ok := p.Out.(*terminalWriter); ok {
		return writerFunc(o.writeRaw)
	}
	return p.Out
}

type writerFunc func([]byte) (int, error)

// Write implements io.Writer.
func (w writerFunc) Write(b []byte) (int, error) { return w(b) }

// UnwrapOutput returns the underlying stream.
func UnwrapOutput(w io.Writer) io.Writer {
	if o, ok := w.(*terminalWriter); ok {
		return o.out
	}
	return w
}

// EscapeAll is escapeControls for complete texts.
func EscapeAll(text string) string {
	shown, rest := escapeControls(text)
	for i := range len(rest) {
		shown += fmt.Sprintf(`\x%02x`, rest[i])
	}
	return shown
}

// OutIsTerminal reports whether the result is printed on a terminal.
func (p *Program) OutIsTerminal() bool {
	w, ok := p.Out.(*terminalWriter)
	return ok && w.terminal
}
