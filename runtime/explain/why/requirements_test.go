package why

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

func TestWhatRunsCanStartAgain(t *testing.T) {
	const (
		node    = `Node/n2 "status": {"state": "Ready", "os": "linux", "version": "0.2.4", %s}` + "\n"
		service = `Service/till "spec": {%s}, "status": {"desired": 1, "updated": 1, "ready": 1}` + "\n"
		task    = `Task/%s-1-1 "spec": {"service": %[1]q, "node": "n2", %s}, "status": {"phase": "Running", "ready": true}` + "\n"
		path    = `"mounts": [{"path": "/r", "hostPath": "/srv/receipts"}]`
		device  = `"devices": [{"class": "scanner"}]`
		needsDB = `"dependsOn": [{"service": "db"}]`
	)
	for name, c := range map[string]struct{ spec, has, others, want string }{
		"a path":          {spec: path, want: "cannot start again: node n2 does not allow hostPath /srv/receipts"},
		"a path above it": {spec: path, has: `"hostPaths": ["/srv"]`},
		"a sidecar's path": {spec: `"sidecars": [{"name": "s", ` + path + `}]`,
			want: "cannot start again: node n2 does not allow hostPath /srv/receipts"},
		"a device":       {spec: device, want: "cannot start again: node n2 lacks a device scanner"},
		"its own device": {spec: device, has: `"devices": {"scanner": 1}`},
		"one device for two": {spec: device, has: `"devices": {"scanner": 1}`, others: fmt.Sprintf(task, "other", device),
			want: "cannot start again: node n2 lacks a device scanner"},
		"a permission": {spec: `"privileged": true`, want: "cannot start again: the cluster does not allow Privileged"},
		"one it has":   {spec: `"hostNetwork": true`},
		"the API":      {spec: `"apiSocket": true`, want: "cannot use the API: the cluster grants it no access"},
		"a label in a variable": {spec: `"envTemplates": true, "env": [{"name": "N", "value": "{{.Node.Labels.till}}"}]`,
			want: "cannot start again: node n2 lacks the label till"},
		"a constraint": {spec: `"placement": {"constraints": ["node.labels.kind == till"]}`,
			want: "cannot get a new task: no node has node.labels.kind == till"},
		"a deleted dependency": {spec: needsDB, want: "cannot start again: service db is deleted or scaled to 0"},
		"a stopped dependency": {spec: needsDB, others: `Service/db "spec": {"replicas": 0}`,
			want: "cannot start again: service db is deleted or scaled to 0"},
		"an optional one": {spec: `"dependsOn": [{"service": "db", "optional": true}]`},
		"the login of a share": {spec: `"mounts": [{"path": "/s", "volume": "s", "share": {"credentials": "nas"}}]`,
			others: `Secret/nas "spec": {"keys": [{"name": "username"}]}`,
			want:   "cannot start again: secret nas lacks the key username or password"},
	} {
		t.Run(name, func(t *testing.T) {
			has := strings.TrimSuffix(`"arch": "amd64", `+c.has, ", ")
			in := site(t, `Cluster/warren "spec": {"allow": ["HostNetwork"]}`+"\n"+fmt.Sprintf(node, has)+
				fmt.Sprintf(service, c.spec)+fmt.Sprintf(task, "till", c.spec)+c.others)
			checkAnswers(t, in)
			svc := health.Get[v1.Service](&in, "till")
			a := health.Assess(in, svc)
			if c.want == "" {
				if a.Health != health.Healthy {
					t.Errorf("got %+v, want Healthy", a)
				}
				return
			}
			if a.Health != health.Degraded || a.Reason != health.ReasonRequirementMissing || a.Message != "it "+c.want || !a.Failed() {
				t.Errorf("got %+v, want a posted failure: it %s", a, c.want)
			}
			if answer, _ := Explain(in, svc.Key()); !strings.HasSuffix(answer.Cause, c.want) || len(answer.Try) == 0 {
				t.Errorf("the answer is %q, want the cause and a command", answer.Lines())
			}
			if got := health.Judge(in, health.Get[v1.Task](&in, "till-1-1")); got != health.Degraded {
				t.Errorf("its task is %s, want Degraded", got)
			}
			if key, found := health.ObstacleToRestart(in); found {
				t.Errorf("%s holds an upgrade, which restarts no task", key)
			}
		})
	}
}

func TestCronJobNeedsOneNodeWithItsPath(t *testing.T) {
	const lines = `Node/n2 "status": {"state": "Ready", "version": "0.2.4", "hostPaths": [%q]}
		CronJob/c "spec": {"schedule": "@daily", "node": "n2", "jobTemplate": {"mounts": [{"path": "/r", "hostPath": "/srv"}]}}, ` +
		`"status": {"conditions": [{"type": "Ready", "status": "True"}]}`
	for allowed, want := range map[string]string{"/srv": "", "/opt": health.ReasonRequirementMissing} {
		in := site(t, fmt.Sprintf(lines, allowed))
		checkAnswers(t, in)
		if a := health.Assess(in, health.Get[v1.CronJob](&in, "c")); a.Reason != want {
			t.Errorf("with %s: got %+v, want the reason %q", allowed, a, want)
		}
	}
}

func TestObjectThatNoControllerAnswersFor(t *testing.T) {
	const (
		ready   = `CustomResource/Camera.front "status": {"observedGeneration": 1, "conditions": [{"type": "Ready", "status": "True"}]}` + "\n"
		silent  = `CustomResource/Camera.front "spec": {}` + "\n"
		column  = `CustomResourceDefinition/camera "spec": {"columns": [{"field": "status.conditions.Ready"}]}` + "\n"
		granted = `Cluster/warren "spec": {"apiAccess": [{"service": "recorder", "write": ["Camera"]}]}` + "\n"
	)
	for name, c := range map[string]struct {
		objects    string
		generation int64
		changed    time.Duration // after its creation
		now, later health.Health // five minutes after its creation, and ten minutes after that
	}{
		"answered":                {objects: ready + granted + `Service/recorder "spec": {"apiSocket": true}`, generation: 1},
		"answered from outside":   {objects: ready, generation: 1},
		"a kind without a status": {objects: silent + granted},
		"the controller is gone":  {objects: ready + granted, generation: 1, now: health.Degraded, later: health.Degraded},
		"never reported":          {objects: silent + column, now: health.Progressing, later: health.Degraded},
		"behind":                  {objects: ready, generation: 2, now: health.Progressing, later: health.Degraded},
		"changed lately":          {objects: ready, generation: 2, changed: 14 * time.Minute, now: health.Progressing, later: health.Progressing},
	} {
		in := site(t, c.objects)
		r := health.Get[v1.CustomResource](&in, "Camera.front")
		r.Metadata.Generation = c.generation
		if c.changed > 0 {
			spec := v1.EventSpec{About: r.Key(), Reason: v1.ReasonChanged, Source: Source}
			var e meta.Object = spec.Repeat(nil, "anna", r.Metadata.Created.Add(c.changed))
			in.Snapshot = in.Snapshot.With(store.Batch{Changes: []store.Change{{Key: e.Key(), Object: e}}})
		}
		for _, want := range []health.Health{c.now, c.later} {
			checkAnswers(t, in)
			if a := health.Assess(in, r); a.Health != want || a.Failed() != (want == health.Degraded) || a.Failed() && a.Reason != reasonNoController {
				t.Errorf("%s: got %+v, want %s", name, a, want)
			}
			in.Now = in.Now.Add(startTime)
		}
	}
}
