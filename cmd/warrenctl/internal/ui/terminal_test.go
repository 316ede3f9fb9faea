package ui

import (
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func start(t *testing.T, size screenSize, output string) *terminal {
	t.Helper()
	term := newTerminal(size, io.Discard)
	t.Cleanup(func() { term.Close() })
	feed(t, term, output)
	return term
}

func feed(t *testing.T, term *terminal, output string) {
	t.Helper()
	if _, err := io.WriteString(term, output); err != nil {
		t.Fatal(err)
	}
}

func nextFrame(t *testing.T, term *terminal) screenFrame {
	t.Helper()
	f, err := term.Frame()
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// screen returns the scrolled lines, a slash, and the rows, with _ for the cursor.
func screen(t *testing.T, term *terminal) string {
	t.Helper()
	scrolled := nextFrame(t, term).Scrolled
	var rows []string
	for _, row := range term.shown {
		text := ""
		for _, span := range row {
			if strings.Contains(span.Class, "cursor") {
				span.Text = "_"
			}
			text += span.Text
		}
		rows = append(rows, text)
	}
	return strings.Join(scrolled, "|") + "/" + strings.Join(rows, "|")
}

func TestScreens(t *testing.T) {
	for output, want := range map[string]string{
		"a\r\nb\r\nc\r\nd": "a/b|c|d_",
		"0123456789ab":     "/0123456789|ab_|",
		"$ vi\r\n\x1b[?1049h\x1b[H1\r\n2\r\n3\r\n4":        "/2|3|4_",
		"$ 日本\r\n\x1b[?1049h1\r\n2\r\n3\r\n4\x1b[?1049l$ ": "/$ 日本|$ _|",
		"\x1b[?1049ha\x1bcb\r\n\r\n\r\n":                   "b/||_",
		"\x1b]8;;http://x\x1b\\link\x1b]8;;\x1b\\":         "/link_||",
		"\x1b]0;title\a\x1b]52;c;aGk=\a<b>\x1b[?25l":       "/<b>||",
		"a\u202eb":                          "/ab_||",
		"a" + strings.Repeat("\u0301", 100): "/\uFFFD_||",
	} {
		if got := screen(t, start(t, screenSize{10, 3}, output)); got != want {
			t.Errorf("%q: got %q, want %q", output, got, want)
		}
	}
}

func TestFrameHasOnlyChangedRows(t *testing.T) {
	term := start(t, screenSize{20, 3}, "one\r\n")
	nextFrame(t, term)
	feed(t, term, "\x1b[1;31mab\x1b[0;7mc\x1b[0;48;2;0;0;255md\x1b[m日本\x1b[?1;2004h")
	want := screenFrame{screenModes: screenModes{true, true}, Height: 3, Rows: map[int][]textSpan{
		1: {{"ab", "f1 bold"}, {"c", "f-page b-text"}, {"d", "b12"}, {"日", "wide"}, {"本", "wide"}, {" ", "cursor"}}}}
	if got := nextFrame(t, term); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestResizeKeepsTheCursorLine(t *testing.T) {
	term := start(t, screenSize{10, 4}, "a\r\nb\r\nc\r\n$ ")
	if err := term.Resize(screenSize{10, 2}); err != nil {
		t.Fatal(err)
	}
	if got, want := screen(t, term), "a|b/c|$ _"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if err := term.Resize(screenSize{1 << 30, 1 << 30}); err != nil || nextFrame(t, term).Height != maxRows {
		t.Errorf("a huge screen: %v", err)
	}
}

func TestProgramsGetReplies(t *testing.T) {
	stdin, input := io.Pipe()
	term := newTerminal(screenSize{10, 3}, input)
	defer term.Close()
	feed(t, term, "ab\x1b[6n")
	got := make([]byte, 6)
	if _, err := io.ReadFull(stdin, got); err != nil || string(got) != "\x1b[1;3R" {
		t.Errorf("got %q, %v", got, err)
	}
	stdin.Close()
	feed(t, term, "\x1b[6n\x1b[6n\x1b[6n") // nobody reads these
}

func heap() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestFloodsTakeLittleMemory(t *testing.T) {
	line := strings.Repeat("x", maxColumns)
	for name, piece := range map[string]func(i int) string{
		"lines":                func(int) string { return line },
		"the alternate screen": func(int) string { return "\x1b[?1049h" + line },
		"links":                func(i int) string { return fmt.Sprintf("\x1b]8;;%d%s\ax", i, strings.Repeat(line, 12)) },
		"counts":               func(int) string { return "x\x1b[2000000000b\x1b[2000000000I\x1b[2000000000Z\x1b[2000000000X" },
		"modes": func(i int) (out string) {
			for j := range 100 {
				out += fmt.Sprintf("\x1b[?%dh\x1b[%[1]dl", 10000+100*i+j)
			}
			return out
		},
	} {
		term := start(t, screenSize{maxColumns, maxRows}, "")
		before := heap()
		for i := range 1500 {
			feed(t, term, piece(i))
		}
		if grown := heap() - before; grown > 3<<20 {
			t.Errorf("%s: the heap has grown by %d KiB", name, grown>>10)
		}
		if got := len(nextFrame(t, term).Scrolled); got > maxScrolled {
			t.Errorf("%s: %d scrolled lines", name, got)
		}
	}
}

func TestRandomOutputAndSizes(t *testing.T) {
	pieces := slices.Concat(strings.Split("@ABCDGHIJKLMPSTXZbdfghlmnrsu", ""), []string{"\x1b[", "\x1b[", "\x1b[", "\x1b[?", "\x1b7", "\x1b8", "\x1bM",
		"\x1b[?1049h", "\x1b[?1049l", "\x1b[?6h", "\x1b[2;9r", "0", "3", "12", "99999999999", ";", ":", "\n", "\r", "\t", "\b", "日", "\u0301", "\xff"})
	random := rand.New(rand.NewPCG(1, 2))
	term := start(t, screenSize{20, 10}, "")
	for range 5000 {
		output := ""
		for range 12 {
			output += pieces[random.IntN(len(pieces))]
		}
		feed(t, term, output)
		if random.IntN(10) == 0 {
			if err := term.Resize(screenSize{random.IntN(30), random.IntN(15)}); err != nil {
				t.Fatal(err)
			}
			nextFrame(t, term)
		}
	}
}

func TestPanicBecomesAnError(t *testing.T) {
	term := start(t, screenSize{10, 3}, "")
	term.emulator.RegisterEscHandler('x', func() bool { panic("bug") })
	if _, err := io.WriteString(term, "\x1bx"); err == nil || !strings.Contains(err.Error(), "the terminal has failed: bug") {
		t.Errorf("got %v", err)
	}
}
