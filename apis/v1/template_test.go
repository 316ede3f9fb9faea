package v1

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
)

func TestUnusualValuesOfATemplate(t *testing.T) {
	check := func(retries int) *Readiness { return &Readiness{TCP: &TCPCheck{Port: 80}, Retries: retries} }
	for name, c := range map[string]struct {
		template TaskTemplate
		invalid  int
	}{
		"usual": {TaskTemplate{Env: Env{{Name: "a.b-c"}}, EnvFrom: []EnvSource{{Config: "a"}}, Hostname: "a.b",
			StopSignal: "SIGRTMIN+3", StopGracePeriod: duration(time.Hour), Liveness: check(100)}, 0},
		"variables":     {TaskTemplate{Env: Env{{Name: "2FA"}, {Name: "Log:Level"}, {Name: "a[0] ä"}}}, 0},
		"prefix":        {TaskTemplate{EnvFrom: []EnvSource{{Config: "a", Prefix: "2_"}}}, 0},
		"sidecar":       {TaskTemplate{Sidecars: []Container{{Name: "a", Image: "a", Env: Env{{Name: "2FA"}}}}}, 0},
		"hostname":      {TaskTemplate{Hostname: "my_db"}, 0},
		"signal":        {TaskTemplate{StopSignal: "SIGRTMAX-14"}, 0},
		"grace":         {TaskTemplate{StopGracePeriod: duration(24 * time.Hour)}, 0},
		"retries":       {TaskTemplate{Liveness: check(101)}, 0},
		"percent":       {TaskTemplate{Mounts: []Mount{{Path: "/a", Tmpfs: &Tmpfs{Percent: 10}}}}, 0},
		"two sizes":     {TaskTemplate{Mounts: []Mount{{Path: "/a", Tmpfs: &Tmpfs{Percent: 10, Size: MinTmpfs}}}}, 1},
		"bad variables": {TaskTemplate{Env: Env{{Name: ""}, {Name: "a=b"}, {Name: "a\n"}, {Name: "a\x00"}}}, 4},
		"bad hostname":  {TaskTemplate{Hostname: "a b"}, 1},
		"bad signal":    {TaskTemplate{StopSignal: "SIGRTMIN+16"}, 1},
	} {
		x := c.template
		x.Image = "a"
		x.Default()
		var p meta.Problems
		if x.Validate(&p, "spec"); len(p.List) != c.invalid {
			t.Errorf("%s: problems = %v, want %d", name, p.List, c.invalid)
		}
	}
}
