package ui

import (
	"fmt"
	"image/color"
	"slices"
	"strings"

	uv "github.com/charmbracelet/ultraviolet"
	"github.com/charmbracelet/x/ansi"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// screenFrame is what has changed since the last one.
type screenFrame struct {
	screenModes
	// Scrolled are the latest lines that have left the screen at its top.
	Scrolled []string           `json:"scrolled,omitempty"`
	Height   int                `json:"height"`
	Rows     map[int][]textSpan `json:"rows,omitempty"`
}

// screenModes say how a program wants its input.
type screenModes struct {
	CursorKeys     bool `json:"cursorKeys,omitempty"`
	BracketedPaste bool `json:"bracketedPaste,omitempty"`
}

func (m *screenModes) set(mode ansi.Mode, on bool) {
	switch mode {
	case ansi.ModeCursorKeys:
		m.CursorKeys = on
	case ansi.ModeBracketedPaste:
		m.BracketedPaste = on
	}
}

// textSpan is text with the classes of its style.
type textSpan struct {
	Text  string `json:"text"`
	Class string `json:"class,omitempty"`
}

// Frame returns the changes since its last call.
func (t *terminal) Frame() (f screenFrame, err error) {
	err = t.use(func() {
		e := t.emulator
		f = screenFrame{screenModes: t.modes, Scrolled: t.scrolled, Height: e.Height(), Rows: map[int][]textSpan{}}
		rows := make([][]textSpan, f.Height)
		for y := range rows {
			cursor := -1
			if at := e.CursorPosition(); at.Y == y && !e.CursorHidden() {
				cursor = at.X
			}
			rows[y] = spans(t.line(y), cursor)
			if y >= len(t.shown) || !slices.Equal(rows[y], t.shown[y]) {
				f.Rows[y] = rows[y]
			}
		}
		t.shown, t.scrolled = rows, nil
	})
	return f, err
}

func spans(line uv.Line, cursor int) []textSpan {
	for len(line) > cursor+1 && line[len(line)-1].Equal(&uv.EmptyCell) {
		line = line[:len(line)-1]
	}
	out := []textSpan{}
	for x, cell := range line {
		class := strings.TrimSpace(classes(cell.Style) + ctl.When(x == cursor, " cursor") + ctl.When(cell.Width > 1, " wide"))
		switch last := len(out) - 1; {
		case cell.Width == 0:
		case last >= 0 && out[last].Class == class && cell.Width == 1:
			out[last].Text += spanText(cell)
		default:
			out = append(out, textSpan{spanText(cell), class})
		}
	}
	return out
}

func plainText(line uv.Line) string {
	var out strings.Builder
	for _, cell := range line {
		if cell.Width > 0 {
			out.WriteString(spanText(cell))
		}
	}
	return strings.TrimRight(out.String(), " ")
}

// maxCharacter is in bytes, and enough for an emoji that consists of several.
const maxCharacter = 32

// spanText replaces control characters, marks that change the direction of writing, and heaps of accents.
func spanText(cell uv.Cell) string {
	c := cell.Content
	if len(c) > maxCharacter || len(c) > 1 && ctl.EscapeAll(c) != c {
		return "\uFFFD"
	}
	return c
}

// classes names the nearest of 16 colours, since the content security policy forbids styles in attributes.
func classes(s uv.Style) string {
	name := func(c color.Color, standard string) string {
		if c == nil {
			return standard
		}
		return fmt.Sprint(int(ansi.Convert16(c)))
	}
	fore, back := name(s.Fg, "-text"), name(s.Bg, "-page")
	if s.Attrs&uv.AttrReverse != 0 {
		fore, back = back, fore
	}
	return ctl.When(fore != "-text", " f"+fore) + ctl.When(back != "-page", " b"+back) + ctl.When(s.Attrs&uv.AttrBold != 0, " bold") +
		ctl.When(s.Underline != uv.UnderlineNone, " underline")
}
