package volumes

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/volumebackup"
)

// TestMisdatedBackups: restore does not take old data for the newest because a clock was wrong.
func TestMisdatedBackups(t *testing.T) {
	now, dawn := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), time.Unix(60, 0)
	yesterday := now.AddDate(0, 0, -1)
	for what, c := range map[string]struct {
		now    time.Time
		made   []time.Time
		choose bool
	}{
		"right clocks":            {now, []time.Time{yesterday, now}, false},
		"one from ahead":          {now, []time.Time{now.AddDate(0, 0, 100), yesterday}, true},
		"one from 1970":           {now, []time.Time{yesterday, dawn}, true},
		"all from 1970":           {now, []time.Time{dawn.AddDate(0, 0, 20), dawn}, true},
		"the only one":            {now, []time.Time{dawn}, false},
		"this machine is in 1970": {dawn, []time.Time{yesterday, now}, false},
	} {
		var files []volumebackup.Candidate
		for _, at := range c.made {
			files = append(files, volumebackup.Candidate{Reader: &volumebackup.Reader{About: volumebackup.About{Cluster: "c", Volume: "db", Created: at}}})
		}
		b := volumebackup.Newest(files, c.now)
		if err := rivalsError(b, "c", meta.New[v1.Volume]("db")); (len(b.Rivals) > 0) != c.choose || c.choose && !strings.Contains(err.Error(), "a wrong clock") {
			t.Errorf("%s: %d rivals: %v", what, len(b.Rivals), err)
		}
	}
}
