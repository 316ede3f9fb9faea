package images

import (
	"testing"
	"time"
)

func TestOldest(t *testing.T) {
	now := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	image := func(digest string, used time.Duration, needed string) candidate {
		return candidate{digest: digest, used: ago(used), needed: needed}
	}
	for name, c := range map[string]struct {
		all    []candidate
		victim string
		left   string
	}{
		"nothing":        {nil, "", "there is none"},
		"the oldest":     {[]candidate{image("a", time.Hour, ""), image("b", 3*time.Hour, ""), image("c", 2*time.Hour, "")}, "b", "there is none"},
		"not what needs": {[]candidate{image("a", 9*time.Hour, byTask), image("b", 8*time.Hour, byService), image("c", time.Hour, "")}, "c", "1 in use by tasks, 1 of services"},
		"not the young":  {[]candidate{image("a", time.Minute, ""), image("b", time.Hour, byPin)}, "", "1 pinned, 1 used a moment ago"},
		"a wrong clock":  {[]candidate{image("a", -time.Hour, ""), image("b", -time.Minute, "")}, "a", "1 used a moment ago"},
		"not an import":  {[]candidate{{digest: "a", imported: true}, image("b", time.Hour, "")}, "b", "1 " + byImport},
		"never used":     {[]candidate{{digest: "a"}, image("b", time.Hour, "")}, "a", "there is none"},
	} {
		victim, left := leastRecentlyUsed(c.all, now, 10*time.Minute)
		got := ""
		if victim != nil {
			got = victim.digest
		}
		if got != c.victim || left != c.left {
			t.Errorf("%s: %q %q", name, got, left)
		}
	}
}

func TestUse(t *testing.T) {
	u := diskUsage{used: 85, total: 100}
	if u.above(85) || !u.above(84) || (diskUsage{}).above(1) {
		t.Error("the mark itself is not above it")
	}
	if (diskUsage{used: 86 << 20, total: 100 << 20}).String() != "86% (86Mi)" {
		t.Error(u.String())
	}
	now, err := readDiskUsage("/")
	if err != nil || now.total == 0 || now.used > now.total {
		t.Errorf("%+v %v", now, err)
	}
}

func TestOurLabelsStay(t *testing.T) {
	got := keepOwnLabels(map[string]string{"x": "new", labelUsed: "now"}, map[string]string{"x": "old", "y": "old", labelPinned: "true", labelUsed: "then", labelRetained: "true"})
	if len(got) != 3 || got["x"] != "new" || got[labelPinned] != "true" || got[labelUsed] != "now" {
		t.Errorf("%v", got)
	}
	if keepOwnLabels(nil, map[string]string{"y": "old"}) != nil {
		t.Error("labels out of nothing")
	}
}
