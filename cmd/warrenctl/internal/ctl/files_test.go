package ctl

import "testing"

func TestPathsOfWindowsAreLocal(t *testing.T) {
	for word, want := range map[string]string{
		`C:\x`: "", `c:/x`: "", `C:x`: "", `\\?\C:\x`: "", `\\server\share\x`: "", `.\x`: "",
		"web:/etc": "web", "db:data": "db", "service/c:/etc": "service/c",
	} {
		if task, _, _ := splitTaskPath(word, true); task != want {
			t.Errorf("%s names the task %q, want %q", word, task, want)
		}
	}
	if task, _, _ := splitTaskPath("c:/etc", false); task != "c" {
		t.Errorf("without drives, c:/etc names the task %q", task)
	}
}
