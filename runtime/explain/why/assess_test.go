package why

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func TestFailures(t *testing.T) {
	const (
		status      = `"status": {"desired": 1, "updated": 1}` + "\n"
		server      = `Service/web "spec": {"ports": [{"port": 80}]}, ` + status
		worker      = `Service/web ` + status
		task        = `Task/web-1-1 "spec": {"service": "web", "node": "n1"}, "status": `
		exited      = `{"phase": "Running", "reason": "Exited", "exitReason": "Exited", "exitCode": 0, "finishedAt": NOW, `
		unavailable = `Service/web "status": {"desired": 1, "updated": 1, "rollout": {"phase": "Progressing"}, ` +
			`"conditions": [{"type": "Available", "status": "False", "transitionTime": %s}]}` + "\n"
		missed = `CronJob/c "status": {"conditions": [{"type": "Ready", "status": "True"}], "lastScheduleTime": %s, ` +
			`"missed": [{"first": OLD, "last": NOW, "count": %d, "reason": "StillRunning"}]}`
		crashed    = `{"phase": "Running", "ready": true, "restarts": 4, "failures": 4, `
		noBackends = `Ingress/i "spec": {"rules": [{"service": "web"}]}, ` +
			`"status": {"conditions": [{"type": "Ready", "status": "False", "reason": "NoReadyTasks"}]}`
		waiting = `Service/app "status": {"desired": 1, "dependencies": {"awaitedServices": ["web"]}, ` +
			`"conditions": [{"type": "Available", "status": "False", "transitionTime": OLD}]}` + "\n"
		down = "Service/web: Service Unavailable by Task/web-1-1"
	)
	for name, c := range map[string]struct{ objects, want string }{
		"a server that hangs":           {server + task + `{"phase": "Running", "reason": "NotReady"}`, down},
		"a server that has completed":   {server + task + `{"phase": "Complete"}`, down},
		"a one-shot that has completed": {worker + task + `{"phase": "Complete"}`, ""},
		"exit code 0 at the start":      {worker + task + exited + `"startedAt": NOW}`, down},
		"a worker between two rounds":   {worker + task + exited + `"startedAt": OLD}`, ""},
		"ready between two crashes":     {worker + task + crashed + `"startedAt": NOW}`, down},
		"ready long after crashes": {
			worker + `Task/web-1-1 "spec": {"service": "web", "node": "n1", "restart": {"window": "24h"}}, "status": ` +
				crashed + `"startedAt": OLD}`, "",
		},
		"another attempt to pull": {worker + task + `{"phase": "Preparing", "message": "connection refused"}`, down},
		"short rounds at an interval": {
			worker + `Task/web-1-1 "spec": {"service": "web", "node": "n1", "restart": {"delay": "1m"}}, "status": ` +
				exited + `"startedAt": NOW}`, "",
		},
		"an Ingress of a service at rest": {`Service/web "spec": {"replicas": 0}` + "\n" + noBackends, ""},
		"an Ingress of a dead service": {
			server + task + `{"failures": 1}` + "\n" + noBackends, down + ", Ingress/i: Ingress NoReadyTasks by Service/web",
		},
		"a job that needs a missing service": {
			`Job/j "spec": {"dependsOn": [{"service": "db"}]}, ` +
				`"status": {"conditions": [{"type": "Blocked", "status": "True", "reason": "` + v1.ReasonDependency + `"}]}`,
			"Job/j: Job " + v1.ReasonDependency + " by Job/j",
		},
		"a short gap in an update": {fmt.Sprintf(unavailable, "NOW") + task + `{"phase": "Preparing"}`, ""},
		"a long gap in an update":  {fmt.Sprintf(unavailable, "OLD") + task + `{"phase": "Preparing"}`, down},
		"a dependency that is down": {
			`Service/app "spec": {"dependsOn": [{"service": "web"}]}, ` + status + server + task + `{"failures": 1}`,
			"Service/app: Service Unavailable by Service/web, " + down,
		},
		"a long wait for a crashed dependency": {
			waiting + server + task + `{"failures": 1}`, "Service/app: Service Unavailable by Service/web, " + down,
		},
		"a long wait for a pull": {waiting + fmt.Sprintf(unavailable, "OLD") + task + `{"phase": "Preparing"}`, down},
		"a node that was removed": {
			server + `Task/web-1-1 "spec": {"service": "web", "node": "n2"}, "status": {"ready": true}`,
			"Service/web: Service Unavailable by Node/n2",
		},
		"54 missed runs":          {fmt.Sprintf(missed, "OLD", 54), "CronJob/c: Job MissedRuns by CronJob/c"},
		"one overlap":             {fmt.Sprintf(missed, "OLD", 1), ""},
		"a run after missed ones": {fmt.Sprintf(missed, "FUTURE", 54), ""},
		"a step on a faulty disk": {
			`Volume/db "status": {"node": "n1", "step": {"action": "` + string(v1.ActionEmpty) + `", "node": "n1"}, ` +
				`"conditions": [{"type": "DiskFault", "status": "True", "message": "no response"}]}`,
			"Volume/db: Volume DiskFault by Volume/db",
		},
		"a rollback without server": {
			`GitSource/g "status": {"conditions": [{"type": "Applied", "status": "False", "reason": "Unreachable"}]}` + "\n" +
				`Set/` + v1.GitSetPrefix + `g "status": {"conditions": [{"type": "Applied", "status": "False", "reason": "Unhealthy"}]}`,
			"GitSource/g: Source Unhealthy by GitSource/g",
		},
	} {
		checkAnswers(t, site(t, c.objects))
		var got []string
		for _, f := range health.Findings(site(t, c.objects)) {
			for _, a := range f.Aspects {
				if a.Failed() && f.Key.Kind != v1.SetKind.Name {
					got = append(got, fmt.Sprintf("%s: %s %s by %s", f.Key, a.Topic, a.Reason, a.Cause))
				}
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: failures = %q, want %q", name, got, c.want)
		}
	}
}

func TestTaskOfSilentNodeIsNotHealthy(t *testing.T) {
	harmless := event(v1.EventWarning, notEnforced, "NOW")
	in := site(t, harmless+`Node/n2 "status": {"state": "Suspect"}
		Service/web "status": {"desired": 2, "updated": 2, "ready": 2}
		Task/web-1-1 "spec": {"service": "web", "node": "n1"}, "status": {"phase": "Running", "ready": true}
		Task/web-2-2 "spec": {"service": "web", "node": "n2"}, "status": {"phase": "Running", "ready": true}`)
	svc := health.Get[v1.Service](&in, "web")
	const want = "service/web is progressing: web-2-2 was running when node n2 was last heard"
	if answer, _ := Explain(in, svc.Key()); answer.Cause != want {
		t.Errorf("the answer is %q, want %q", answer.Cause, want)
	}
	if a := health.Assess(in, svc); a.Failed() || !health.Serves(in, svc) {
		t.Errorf("the assessment is %+v, want no outage before the node is Down", a)
	}
}

func TestNothingIsHealthyInAStaleView(t *testing.T) {
	in := site(t, `Service/web "spec": {"replicas": 0}`)
	in.Stale = true
	if a, _ := Explain(in, meta.Key{Kind: "Service", Name: "other"}); !strings.Contains(a.Cause, "unknown") {
		t.Errorf("the answer about an object that the view lacks is %q, want that its state is unknown", a.Cause)
	}
	in.Snapshot.All(func(o meta.Object) {
		if got := health.Judge(in, o); got != health.Unknown {
			t.Errorf("%s is %s, want Unknown", o.Key(), got)
		}
	})
}
