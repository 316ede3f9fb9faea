package ctl

import (
	"strings"
	"testing"
)

func TestTerminalShowsWhatOthersWrote(t *testing.T) {
	for text, want := range map[string]string{
		"plain\ttext\n":              "plain\ttext\n",
		"Grüße, 世界 👩‍👩‍👧":            "Grüße, 世界 👩‍👩‍👧",
		"\x1b[1;32mok\x1b[0m":        "\x1b[1;32mok\x1b[0m",
		"\x1b[2J\x1b[Hgone":          `\x1b[2J\x1b[Hgone`,
		"\x1b]0;title\a":             `\x1b]0;title\x07`,
		"50%\r60%\r\n":               `50%\x0d60%` + "\r\n",
		"\u202egnp.exe\u2066":        `\u202egnp.exe\u2066`,
		"c1 \u009b2J":                `c1 \u009b2J`,
		"latin1 \xe4 here":           `latin1 \xe4 here`,
		"cut off \xe4":               `cut off \xe4`,
		"cut off \x1b[3":             `cut off \x1b\x5b\x33`,
		strings.Repeat("a\x00", 100): strings.Repeat(`a\x00`, 100),
	} {
		if got := EscapeAll(text); got != want {
			t.Errorf("%q is shown as %q, not %q", text, got, want)
		}
		// what is written in pieces looks the same
		var b strings.Builder
		o := &terminalWriter{out: &b, terminal: true}
		for i := range len(text) {
			if _, err := o.Write([]byte{text[i]}); err != nil {
				t.Fatal(err)
			}
		}
		o.flush()
		if got := b.String(); got != want {
			t.Errorf("%q in pieces is shown as %q", text, got)
		}
		o = &terminalWriter{out: &b}
		if b.Reset(); text != "" {
			_, _ = o.Write([]byte(text))
		}
		if b.String() != text {
			t.Errorf("%q is changed where no terminal is: %q", text, b.String())
		}
	}
}
