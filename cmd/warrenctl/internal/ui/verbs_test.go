package ui

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
)

func TestRequestsBecomeCommandLines(t *testing.T) {
	var ran string
	s := newServer(&ctl.Program{}, func(_ *ctl.Program, _ context.Context, args []string) int { ran = commandLine(args); return 0 })
	s.sites = []*site.Site{
		{Name: "north", Flags: ctl.ClientFlags{Context: "north", Server: "unix:///from/the/environment"}},
		{Name: "a$b", Flags: ctl.ClientFlags{Context: "a$b", Config: "/anna's files/c"}},
		{Name: "local", Flags: ctl.ClientFlags{Server: ctl.DefaultServer}},
	}
	for body, want := range map[string]string{
		`{"site": "north", "action": "scale", "name": "web"}`:                "warrenctl --context north scale service/web=0",
		`{"site": "north", "action": "undo", "name": "web"}`:                 "warrenctl --context north rollout undo service/web --wait",
		`{"site": "north", "action": "undo", "name": "web", "number": 3}`:    "warrenctl --context north rollout undo service/web --to 3 --wait",
		`{"site": "local", "action": "drain", "name": "n1"}`:                 "warrenctl --server unix:///run/warren/warren.sock node drain n1",
		`{"site": "a$b", "action": "sync", "name": "shops"}`:                 `warrenctl --config '/anna'\''s files/c' --context 'a$b' gitops sync shops --wait`,
		`{"site": "north", "action": "delete", "name": "web"}`:               "",
		`{"site": "north", "action": "drain", "name": "--force"}`:            "",
		`{"site": "north", "action": "drain", "name": "n1 --force"}`:         "",
		`{"site": "north", "action": "drain", "name": "n1\n"}`:               "",
		`{"site": "north", "action": "restart", "name": ""}`:                 "",
		`{"site": "north", "action": "scale", "name": "web", "number": -1}`:  "",
		`{"site": "north", "action": "scale", "name": "web", "replicas": 3}`: "", // and not 0
		`{"site": "south", "action": "restart", "name": "web"}`:              "",
	} {
		ran = ""
		w := httptest.NewRecorder()
		s.serveRun(w, httptest.NewRequest("POST", "/-/run", strings.NewReader(body)))
		if ran != want || (w.Code == http.StatusBadRequest) != (want == "") {
			t.Errorf("%s: status %d, ran %q, want %q", body, w.Code, ran, want)
		}
	}
}

func TestParseLogLine(t *testing.T) {
	const at = "2026-11-01T12:00:00.000000Z"
	for line, want := range map[string]logLine{
		"web-1-1  | " + at + " hello":             {Task: "web-1-1", Time: at, Text: "hello"},
		at + " db-1-1 | " + at + " forged":        {Time: at, Text: "db-1-1 | " + at + " forged"},
		at + " \x1b[31mred\x1b[0m\x07 \u202eab\r": {Time: at, Text: `red\x07 \u202eab`},
		at + " | 9999-Z forged":                   {Time: at, Text: "| 9999-Z forged"},
		at + " ":                                  {Time: at},
	} {
		if got := parseLogLine(line); got != want {
			t.Errorf("%q: got %+v, want %+v", line, got, want)
		}
	}
}
