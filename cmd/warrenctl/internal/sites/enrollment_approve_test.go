package sites

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/sites/relay"
)

func waitingBox(code, serial string) relay.Box {
	b := relay.Box{Code: code + "-0000-0000", Connected: true}
	b.Serial, b.State = serial, relay.BoxWaiting
	return b
}

// matchText returns the lines that are approved, followed by all that the command would say.
func matchText(t *testing.T, w waitingRoom, text string) string {
	t.Helper()
	if w.usedUp == nil {
		w.usedUp = relay.InstallationList{}.UsedUp
	}
	a, err := w.match("shops.csv", mustParse(t, text).rows)
	var due []string
	for _, site := range a.sites {
		for _, x := range a.due[site] {
			due = append(due, x.box+"="+site)
		}
	}
	return fmt.Sprintf("due: %s\n%s\nerror: %v", due, strings.Join(a.notes, "\n"), errors.Join(append(a.mistakes, err)...))
}

func wantAll(t *testing.T, got string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(got) {
			t.Errorf("no %q in:\n%s", pattern, got)
		}
	}
}

func TestRewrittenSerialsAreNeverApproved(t *testing.T) {
	w := waitingRoom{exists: map[string]bool{"open": true}, boxes: []relay.Box{
		waitingBox("aaaa", "A1"), waitingBox("bbbb", "004711"), waitingBox("cccc", "1234567890"),
		waitingBox("dddd", "1234568111"), waitingBox("eeee", "Z9"),
	}}
	wantAll(t, matchText(t, w, "serial,site\nA1,north\n4711,south\n1.23457E+09,east\n1.23457E+09,west\n"+
		"9.9E+11,far\n,later\n8.8E+11,open\nB2,post\n"),
		`^due: \[A1=north\]$`,
		`^error: shops.csv:3: .* 4711, which may mean the waiting box bbbb-0000-0000 \(004711\); format`,
		`^shops.csv:5: .* cccc-0000-0000 \(1234567890\) or dddd-`,
		`^warning: shops.csv:6: .* 9.9E\+11; format.*\nnot waiting .*, B2$`,
		`^no serial number yet, .*: later$`,
		`^waiting, but in no line: bbbb.*, eeee-0000-0000 \(Z9\)$`)
	wantAll(t, matchText(t, w, "serial,site\nA1,north\na1,south\n"), `^due: \[\]$`, `shops.csv:3: a1 is in line 2, too`)
}

func TestErrorsOfSpreadsheetsAreNeverApproved(t *testing.T) {
	w := waitingRoom{boxes: []relay.Box{waitingBox("aaaa", "A1"), waitingBox("bbbb", "B2")}}
	wantAll(t, matchText(t, w, "serial,site,KEY\nA1,north,#REF!\nB2,south,#1 sesame\n"), `^due: \[B2=south\]$`,
		`^error: shops.csv: site north is not approved: KEY has a spreadsheet's error in line 2 `)
}

func TestShortCodesInAList(t *testing.T) {
	w := waitingRoom{boxes: []relay.Box{waitingBox("aaaa", "A1"), waitingBox("bbbb", "B2")}}
	wantAll(t, matchText(t, w, "serial,site\nA1,north\nbbbb-0000-0000,south\n"),
		`=south\]\nwarning: shops.csv:3: three groups .*\nerror: <nil>`)
}

func TestLinesAreUsedUp(t *testing.T) {
	var history relay.InstallationList
	for serial, site := range map[string]string{"A1": "robbed", "B2": "open", "C3": "closed"} {
		history.Installations = append(history.Installations, relay.Installation{Serial: serial, Site: site})
	}
	w := waitingRoom{usedUp: history.UsedUp, exists: map[string]bool{"open": true}, boxes: []relay.Box{
		waitingBox("aaaa", "A1"), waitingBox("bbbb", "B2"), waitingBox("cccc", "C3"), waitingBox("dddd", "D4"),
	}}
	const list = "serial,site,role\nA1,robbed,\nB2,open,worker\nD4,open,worker\n"
	wantAll(t, matchText(t, w, list+"C3,closed,\nC3,new,\n"), `\Adue: \[C3=new D4=open\]\n`+
		`shops.csv:2: not approved, since the line is used up: .* site approve CODE robbed.*\n`+
		`shops.csv:3: not approved, .*\nerror: <nil>\z`)
}

func TestSuccessorNeedsTheLastRelease(t *testing.T) {
	for release, isRefused := range map[string]bool{"0.2.5+1a2b3c4d": true, meta.LastRelease + "+1a2b3c4d": false, "0.10": false} {
		var b relay.Box
		b.Release = release
		if err := checkSuccessorRelease(b); (err != nil) != isRefused {
			t.Errorf("a box of %s: %v", release, err)
		}
	}
}

func TestFindBoxNeverGuesses(t *testing.T) {
	box := func(code, serial string, connected bool) relay.Box {
		b := relay.Box{Code: code, Connected: connected}
		b.Serial, b.State, b.MACs = serial, relay.BoxWaiting, []string{"02:00:00:00:00:" + code[:2]}
		return b
	}
	done := box("dd00-0000-0000", "WIPED", false)
	done.State = relay.BoxDone
	first, second := box("1100-0000-0000", "REUSED", false), box("2200-0000-0000", "REUSED", false)
	first.State, second.State, second.Approval = relay.BoxDone, relay.BoxDone, 2
	all := []relay.Box{
		box("aa10-0000-0000", "TWICE", true), box("bb00-0000-0000", "TWICE", true), done,
		box("cc00-0000-0000", "WIPED", true), box("ee00-0000-0000", "WIPED", false),
		box("ff00-0000-0000", "bb00-0000-0000", true), first, second,
	}
	for name, want := range map[string]string{
		"AALO 0000 OOOO": "aa10-0000-0000", "02-00-00-00-00-BB": "bb00-0000-0000", "wiped": "cc00-0000-0000",
		"bb00-0000-0000": "bb00-0000-0000", "reused": "2200-0000-0000", "twice": "", "": "", "unknown": "",
	} {
		if got, _ := findBox(all, name); got.Code != want {
			t.Errorf("%q is box %q, want %q", name, got.Code, want)
		}
	}
}
