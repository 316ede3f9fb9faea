package ui

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"charm.land/cvt"
	uv "github.com/charmbracelet/ultraviolet"
	"github.com/charmbracelet/x/ansi"
)

// This file turns the output of a program into rows of text, so that a browser never sees an escape sequence.

const (
	// A cell takes 112 bytes, and the emulator has two screens.
	maxColumns, maxRows = 240, 80
	// maxScrolled is how many of the lines that have left the screen are kept for the next frame.
	maxScrolled = 1000
	// terminalChunk is the most output that the emulator gets at once, which limits the size of a cell and the wait of a frame.
	terminalChunk = 512
)

// screenSize is counted in characters.
type screenSize struct {
	Columns int `json:"columns"`
	Rows    int `json:"rows"`
}

// Bounded returns the nearest size that a terminal can have.
func (s screenSize) Bounded() screenSize {
	return screenSize{min(max(s.Columns, 2), maxColumns), min(max(s.Rows, 2), maxRows)}
}

// terminal is a screen for output that nobody trusts. It is safe for concurrent use.
type terminal struct {
	changed chan struct{}

	mu       sync.Mutex
	emulator *cvt.Emulator
	modes    screenModes
	covered  []uv.Line // the main screen, while a program uses the alternate one
	scrolled []string
	shown    [][]textSpan // as of the last frame
}

// newTerminal returns a terminal that writes its replies, such as the position of the cursor, to input. Close it after use.
func newTerminal(size screenSize, input io.Writer) *terminal {
	size = size.Bounded()
	e := cvt.NewEmulator(size.Columns, size.Rows)
	t := &terminal{emulator: e, changed: make(chan struct{}, 1)}
	e.SetScrollbackSize(terminalChunk) // each chunk empties it
	e.SetCallbacks(cvt.Callbacks{
		EnableMode:  func(m ansi.Mode) { t.modes.set(m, true) },
		DisableMode: func(m ansi.Mode) { t.modes.set(m, false) },
	})
	t.restrain()
	go func() {
		_, _ = io.Copy(input, e)
		_, _ = io.Copy(io.Discard, e) // or the next reply would block Write
	}()
	return t
}

// restrain keeps output from making the emulator loop or grow without end. A handler that returns false passes the
// sequence on to the emulator's own, with the parameters as it has left them.
func (t *terminal) restrain() {
	e := t.emulator
	for _, counted := range "bIXZ" {
		e.RegisterCsiHandler(int(counted), func(params ansi.Params) bool {
			if n, _, _ := params.Param(0, 1); n > maxColumns {
				params[0] = maxColumns
			}
			return false
		})
	}
	e.RegisterOscHandler(8, func([]byte) bool { return true }) // each cell could keep a link of megabytes
	for final, on := range map[byte]bool{'h': true, 'l': false} {
		e.RegisterCsiHandler(int(final), func(ansi.Params) bool { return true })
		e.RegisterCsiHandler(ansi.Command('?', 0, final), func(params ansi.Params) bool {
			for i, p := range params {
				params[i] = ansi.Param(t.permittedMode(ansi.DECMode(p.Param(0)), on))
			}
			return false
		})
	}
	e.RegisterEscHandler('c', func() bool { t.covered = nil; return false })
}

// permittedMode returns the mode that the emulator sets in place of m, since it would remember any number of them.
func (t *terminal) permittedMode(m ansi.DECMode, on bool) ansi.DECMode {
	switch m {
	case ansi.ModeCursorKeys, ansi.ModeOrigin, ansi.ModeAutoWrap, ansi.ModeTextCursorEnable, ansi.ModeSaveCursor, ansi.ModeBracketedPaste:
		return m
	case ansi.ModeAltScreen, ansi.ModeAltScreenSaveCursor:
		// The emulator's own alternate screen keeps 10,000 scrolled lines, up to 270 MB, and has no setting for that.
		if on == (t.covered != nil) {
			return 0
		}
		t.takeScrolled()
		lines := t.covered
		t.covered = nil
		if on {
			t.covered = t.linesToCursor()
		}
		t.fill(lines)
		return ansi.ModeSaveCursor
	}
	return 0
}

func (t *terminal) line(y int) uv.Line {
	line := make(uv.Line, t.emulator.Width())
	for x := range line {
		line[x] = *t.emulator.CellAt(x, y)
	}
	return line
}

func (t *terminal) linesToCursor() (lines []uv.Line) {
	for y := range min(t.emulator.CursorPosition().Y+1, t.emulator.Height()) {
		lines = append(lines, t.line(y))
	}
	return lines
}

// fill replaces the screen with lines. Of too many, the first ones scroll off.
func (t *terminal) fill(lines []uv.Line) {
	e := t.emulator
	excess := max(0, len(lines)-e.Height())
	t.scroll(lines[:excess])
	for y := range e.Height() {
		for x := range e.Width() {
			e.SetCell(x, y, nil)
		}
	}
	for y, line := range lines[excess:] {
		for x := range line {
			if line[x].Width > 0 { // and not the second half of a wide character
				e.SetCell(x, y, &line[x])
			}
		}
	}
}

func (t *terminal) takeScrolled() {
	t.scroll(t.emulator.Scrollback().Lines())
	t.emulator.ClearScrollback()
}

func (t *terminal) scroll(lines []uv.Line) {
	if t.covered != nil {
		return
	}
	for _, line := range lines {
		t.scrolled = append(t.scrolled, plainText(line))
	}
	t.scrolled = slices.Delete(t.scrolled, 0, max(0, len(t.scrolled)-maxScrolled))
}

// use runs f with the emulator, and turns a panic into an error.
func (t *terminal) use(f func()) (err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer func() {
		if x := recover(); x != nil {
			err = fmt.Errorf("the terminal has failed: %v", x)
		}
	}()
	f()
	return nil
}

// change is use for an f that needs a new frame.
func (t *terminal) change(f func()) error {
	return t.use(func() {
		f()
		t.takeScrolled()
		select {
		case t.changed <- struct{}{}:
		default:
		}
	})
}

// Changed receives when there is a new frame.
func (t *terminal) Changed() <-chan struct{} { return t.changed }

// Write implements io.Writer.
func (t *terminal) Write(output []byte) (n int, err error) {
	for part := range slices.Chunk(output, terminalChunk) {
		var closed error
		failed := t.change(func() { _, closed = t.emulator.Write(part) })
		if err := errors.Join(failed, closed); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// Resize keeps the line with the cursor on the screen, as when the keyboard of a phone covers half of it.
func (t *terminal) Resize(size screenSize) error {
	size = size.Bounded()
	return t.change(func() {
		lines := t.linesToCursor()
		t.emulator.Resize(size.Columns, size.Rows)
		if len(lines) > size.Rows {
			t.fill(lines)
		}
	})
}

// Close makes Write fail. Frame still works.
func (t *terminal) Close() error { return t.emulator.Close() }
