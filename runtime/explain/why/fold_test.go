package why

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestLines(t *testing.T) {
	for log, want := range map[string]string{
		"b|a|b|a|b":       "a (2 times)|b (3 times)",
		"line 1|line 2":   "line 1|line 2",
		"a||b||c":         "a|b||c",
		"port 80|port 81": "port 80|port 81",
		"2027/01/05 23:59:58 [emerg] no|2027/01/06 00:00:01 [emerg] no":     "2027/01/06 00:00:01 [emerg] no (2 times)",
		`{"t":"2027-01-05T14:00:00.1Z"}|{"t":"2027-01-05T14:00:02.25Z"}`:    `{"t":"2027-01-05T14:00:02.25Z"} (2 times)`,
		"1799157600: Error found|1799157604: Error found":                   "1799157604: Error found (2 times)",
		"1:M 05 Jan 2027 14:00:00.123 # no|1:M 05 Jan 2027 14:00:09.9 # no": "1:M 05 Jan 2027 14:00:09.9 # no (2 times)",
	} {
		if got := FoldLines(strings.Split(log, "|")); strings.Join(got, "|") != want {
			t.Errorf("%s: got %q, want %s", log, got, want)
		}
	}
	if got := FoldLast([]string{"a", "b", "c", "c"}, 2); !slices.Equal(got, []string{"b", "c (2 times)"}) || FoldKey(got[1]) != "c" {
		t.Errorf("the last two: %q", got)
	}
}

func TestSplit(t *testing.T) {
	want := FoldDetails{
		Quotes:  []string{"the last lines of revision 2 of service/web, on node a:", "web-1-2 wrote: 5s ago: no"},
		History: []string{"5s ago: Started: yes", "1h30m ago, 3 times: Exited: it wrote: no"},
		Others:  []string{"it was created 5s ago because of an update"},
	}
	if got := FoldSplit(slices.Concat(want.Others, want.History, want.Quotes)); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q", got)
	}
}
