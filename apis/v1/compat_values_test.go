package v1

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
)

func TestValuesThatEarlierReleasesRefuse(t *testing.T) {
	check := func(retries int) *Readiness { return &Readiness{TCP: &TCPCheck{Port: 80}, Retries: retries} }
	for name, c := range map[string]struct {
		template         TaskTemplate
		invalid, unknown int
	}{
		"usual": {TaskTemplate{Env: Env{{Name: "a.b-c"}}, EnvFrom: []EnvSource{{Config: "a"}}, Hostname: "a.b",
			StopSignal: "SIGRTMIN+3", StopGracePeriod: duration(time.Hour), Liveness: check(100)}, 0, 0},
		"variables":     {TaskTemplate{Env: Env{{Name: "2FA"}, {Name: "Log:Level"}, {Name: "a[0] ä"}}}, 0, 3},
		"prefix":        {TaskTemplate{EnvFrom: []EnvSource{{Config: "a", Prefix: "2_"}}}, 0, 1},
		"sidecar":       {TaskTemplate{Sidecars: []Container{{Name: "a", Image: "a", Env: Env{{Name: "2FA"}}}}}, 0, 1},
		"hostname":      {TaskTemplate{Hostname: "my_db"}, 0, 1},
		"signal":        {TaskTemplate{StopSignal: "SIGRTMAX-14"}, 0, 1},
		"grace":         {TaskTemplate{StopGracePeriod: duration(24 * time.Hour)}, 0, 1},
		"retries":       {TaskTemplate{Liveness: check(101)}, 0, 1},
		"percent":       {TaskTemplate{Mounts: []Mount{{Path: "/a", Tmpfs: &Tmpfs{Percent: 10}}}}, 0, 1},
		"two sizes":     {TaskTemplate{Mounts: []Mount{{Path: "/a", Tmpfs: &Tmpfs{Percent: 10, Size: MinTmpfs}}}}, 1, 1},
		"bad variables": {TaskTemplate{Env: Env{{Name: ""}, {Name: "a=b"}, {Name: "a\n"}, {Name: "a\x00"}}}, 4, 0},
		"bad hostname":  {TaskTemplate{Hostname: "a b"}, 1, 0},
		"bad signal":    {TaskTemplate{StopSignal: "SIGRTMIN+16"}, 1, 0},
	} {
		x := c.template
		x.Image = "a"
		x.Default()
		var p meta.Problems
		if x.Validate(&p, "spec"); len(p.List) != c.invalid {
			t.Errorf("%s: problems = %v, want %d", name, p.List, c.invalid)
		}
		task, revision := meta.New[Task]("a"), meta.New[Revision]("a")
		task.Spec.TaskTemplate, revision.Spec.Template = x, x
		workloads := []meta.Object{meta.New[Service]("a"), meta.New[Job]("a"), meta.New[CronJob]("a")}
		for _, o := range workloads {
			*TemplateOf(o) = x
		}
		for _, o := range append(workloads, task, revision) {
			if got := UnsupportedFields(o, "0.2.1"); len(got) != c.unknown {
				t.Errorf("%s: %s: unknown to 0.2.1 = %q, want %d", name, o.Key(), got, c.unknown)
			}
			if got := UnsupportedFields(o, "0.3"); got != nil {
				t.Errorf("%s: %s: unknown to 0.3 = %q, want none", name, o.Key(), got)
			}
		}
	}
}
