package why

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// Reasons and limits of package health that these tests expect.
const (
	lost               = "Lost"
	notEnforced        = "NotEnforced"
	unmounted          = "Unmounted"
	serverSilent       = "ServerSilent"
	outputDropped      = "OutputDropped"
	reasonNoController = "NoController"

	startTime     = 10 * time.Minute
	restartPeriod = 5 * time.Minute
)

// site parses lines of the form KIND/NAME JSON, where NOW is noon, OLD an hour before, and FUTURE a year after. Node n1 is ready unless a line
// says otherwise. An object whose name ends in -deleted was deleted an hour before.
func site(t *testing.T, lines string) health.Input {
	t.Helper()
	now := time.Date(2026, 11, 1, 12, 0, 0, 0, time.UTC)
	times := strings.NewReplacer("NOW", `"2026-11-01T12:00:00Z"`, "OLD", `"2026-11-01T11:00:00Z"`, "FUTURE", `"2027-11-01T12:00:00Z"`)
	var objects []meta.Object
	for line := range strings.Lines(`Node/n1 "status": {"state": "Ready"}` + "\n" + strings.TrimSpace(lines)) {
		ref, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		kind, name, _ := strings.Cut(ref, "/")
		o, err := v1.Kinds.Decode(fmt.Appendf(nil, `{"apiVersion": "warren.io/v1", "kind": %q, "metadata": {"name": %q}, %s}`, kind, name, times.Replace(rest)))
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		o.SetDefaults()
		o.Meta().Created, o.Meta().UID = now.Add(-5*time.Minute), int64(len(objects))
		if cron, _, ok := strings.Cut(name, "-run"); ok {
			o.Meta().Labels = map[string]string{v1.CronJobLabel: cron}
		}
		if strings.HasSuffix(name, "-deleted") {
			o.Meta().Deleted = now.Add(-time.Hour)
		}
		objects = append(objects, o)
	}
	return health.Input{Snapshot: control.NewSnapshot(v1.Kinds, objects, 1), Now: now}
}

// event returns a line for site with what node n1 has said about task web-1-1.
func event(kind v1.EventType, reason, when string) string {
	return fmt.Sprintf(`Event/%s "spec": {"about": {"kind": "Task", "name": "web-1-1"}, "type": %q, "reason": %q, "source": "machine"}, `+
		`"status": {"last": %s, "message": %[3]q}`+"\n", strings.ToLower(reason), kind, reason, when)
}

func TestFindings(t *testing.T) {
	const (
		web      = `Service/web "status": {"desired": 2, "updated": 2}` + "\n"
		task     = `"spec": {"service": "web", "node": "n1"}, "status": `
		ready    = `Task/web-1-1 ` + task + `{"phase": "Running", "ready": true}` + "\n"
		failed   = `"status": {"conditions": [{"type": "Failed", "status": "True", "message": "it exited with code 1"}]}` + "\n"
		complete = `"status": {"conditions": [{"type": "Complete", "status": "True"}]}` + "\n"
		cron     = `CronJob/c "status": {"conditions": [{"type": "Ready", "status": "True"}]}` + "\n"
		volume   = `Volume/db "spec": {"backup": {"every": "10m"}}, "status": {"node": "n1", "made": true, "backup": `
	)
	checkFindings(t, map[string]findingsCase{
		"all ready":    {objects: web + ready + `Task/web-2-2 ` + task + `{"phase": "Running", "ready": true}`},
		"one starts":   {web + ready + `Task/web-2-2 ` + task + `{"phase": "Preparing"}`, "Service/web Progressing", "web-2-2"},
		"one crashes":  {web + ready + `Task/web-2-2 ` + task + `{"phase": "Running", "failures": 1, "message": "exited with code 3"}`, "Service/web Degraded", "code 3"},
		"no image":     {web + `Task/web-2-2 ` + task + `{"phase": "Preparing", "reason": "ImagePull", "message": "denied"}`, "Service/web Failing", "denied"},
		"pull retried": {web + `Task/web-2-2 ` + task + `{"phase": "Preparing", "message": "denied"}`, "Service/web Failing", "denied"},
		"no node fits": {web + `Task/web-2-2 "spec": {"service": "web"}, "status": {"pending": [{"message": "1 node lacks memory"}]}`, "Service/web Failing", "lacks memory"},
		"between two crashes": {web + ready + `Task/web-2-2 ` + task + `{"phase": "Running", "ready": true, "restarts": 9, "startedAt": NOW}`,
			"Service/web Degraded", "keeps restarting"},
		"a node is down, whose tasks last said that they are ready": {web + ready + `Node/n1 "status": {"state": "Down"}`, "Node/n1 Failing, Service/web Failing", "is down"},
		"rolled back": {`Service/web "status": {"desired": 1, "updated": 1, "rollout": {"phase": "RolledBack", "revision": 2, "to": 1}}` + "\n" + ready,
			"Service/web Degraded", "revision 2"},
		"no sign of life": {`Notification/n "status": {"conditions": [{"type": "Ready", "status": "True"}, ` +
			`{"type": "Heartbeat", "status": "False", "message": "404"}]}`, "Notification/n Degraded", "heartbeat fails: 404"},
		"scaled to zero":         {objects: `Service/web "spec": {"replicas": 0}`},
		"global without a node":  {`Service/web "spec": {"mode": "Global", "placement": {"constraints": ["node.name == x"]}}`, "Service/web Degraded", "node.name == x"},
		"locked":                 {`Node/n1 "status": {"state": "Ready", "locked": true}`, "Node/n1 Degraded", "cluster unlock"},
		"backup of the cluster":  {`Node/n1 "status": {"state": "Ready", "conditions": [{"type": "BackedUp", "status": "False", "message": "no room"}]}`, "Node/n1 Degraded", "no room"},
		"drained but for a job":  {`Node/n1 "spec": {"unschedulable": true, "drain": "Gentle"}, "status": {"state": "Ready"}` + "\n" + `Task/j.1 "spec": {"job": "j", "node": "n1"}, "status": {"phase": "Failed"}`, "Node/n1 Paused", "nothing runs there"},
		"recent backup":          {objects: volume + `{"time": NOW}}`},
		"overdue backup":         {volume + `{"time": OLD}}`, "Volume/db Degraded", "was at 2026-11-01T11:00:00Z, and one is due every 10m"},
		"failed backup":          {volume + `{"conditions": [{"type": "BackedUp", "status": "False", "message": "no room"}]}}`, "Volume/db Degraded", "no room"},
		"node of a volume gone":  {`Volume/db "status": {"node": "n2"}`, "Volume/db Failing", "n2"},
		"failed job":             {`Job/once ` + failed, "Job/once Failing", "code 1"},
		"a later run succeeded":  {objects: cron + `Job/c-run1 ` + failed + `Job/c-run2 ` + complete},
		"the last run failed":    {cron + `Job/c-run1 ` + failed + `Job/c-run2 ` + failed, "CronJob/c Failing", "code 1"},
		"suspended source":       {`GitSource/g "spec": {"suspend": true}`, "GitSource/g Paused", "suspended"},
		"unreachable source":     {`GitSource/g "status": {"conditions": [{"type": "Applied", "status": "False", "reason": "Unreachable", "message": "no route"}]}`, "GitSource/g Failing", "no route"},
		"just changed":           {`FloatingAddress/a "status": {"conditions": [{"type": "Ready", "status": "False", "transitionTime": NOW}]}`, "FloatingAddress/a Progressing", "not ready"},
		"a clock that ran ahead": {`FloatingAddress/a "status": {"conditions": [{"type": "Ready", "status": "False", "transitionTime": FUTURE}]}`, "FloatingAddress/a Failing", "not ready"},
		"expiring secret": {`Ingress/i "status": {"conditions": [{"type": "Ready", "status": "True"}], "certificates": [{"source": {"kind": "Secret", "name": "s"}, "notAfter": NOW}]}`,
			"Ingress/i Degraded", "secret s is valid only until 2026-11-01"},
		"the worst first": {`Node/n1 "spec": {"unschedulable": true}, "status": {"state": "Ready"}` + "\n" + `Job/once ` + failed, "Job/once Failing, Node/n1 Paused", "code 1"},
	})
}

// Some states stay in the store after their cause has ended, and some look like progress although they never end.
func TestFindingsThatLast(t *testing.T) {
	const (
		ready       = `Task/web-1-1 "spec": {"service": "web", "node": "n1"}, "status": {"phase": "Running", "ready": true}` + "\n"
		web         = `Service/web "status": {"desired": 1, "updated": 1}` + "\n" + ready
		volume      = `Volume/db "spec": {"backup": {"every": "24h"}}, "status": {"node": "n1", "made": true, `
		undelivered = `"conditions": [{"type": "BackedUp", "status": "False", "reason": "Undelivered", "message": "waits for secret", "transitionTime": OLD}]}}`
		failed      = `Job/c-run1 "status": {"conditions": [{"type": "Failed", "status": "True", "message": "code 1", "transitionTime": OLD}]}` + "\n"
		cron        = `CronJob/c "status": {"conditions": [{"type": "Ready", "status": "True"}]`
	)
	silent := event(v1.EventWarning, serverSilent, "OLD")
	const warning = `"warning": {"reason": "ServerSilent", "message": "nas is away"}, "ready"`
	checkFindings(t, map[string]findingsCase{
		"a warning in the status":      {strings.Replace(web, `"ready"`, warning, 1), "Service/web Degraded", "nas is away"},
		"an end that no event tells":   {objects: web + silent},
		"an image with a volume":       {objects: web + event(v1.EventWarning, unmounted, "NOW")},
		"dropped output":               {objects: web + event(v1.EventWarning, outputDropped, "NOW")},
		"a kernel without limits":      {objects: web + event(v1.EventWarning, notEnforced, "NOW")},
		"a process was just killed":    {web + event(v1.EventWarning, health.ReasonOOMKilled, "NOW"), "Service/web Degraded", health.ReasonOOMKilled},
		"a process was killed before":  {objects: web + event(v1.EventWarning, health.ReasonOOMKilled, "OLD")},
		"a deletion that is stuck":     {`Service/web-deleted "spec": {}`, "Service/web-deleted Degraded", "pending deletion"},
		"a volume that does not go":    {`Volume/db-deleted "status": {"node": "n1"}`, "Volume/db-deleted Degraded", "pending deletion"},
		"a move that fails":            {volume + `"move": {"to": "n2", "message": "no room"}}`, "Volume/db Degraded", "no room"},
		"a passphrase that was late":   {objects: volume + `"backup": {"time": OLD, ` + undelivered},
		"a passphrase that is missing": {volume + `"backup": {` + undelivered, "Volume/db Degraded", "waits for secret"},
		"a success that was not kept":  {objects: failed + cron + `, "lastSuccessfulTime": NOW}`},
		"no later success":             {failed + cron + `}`, "CronJob/c Failing", "code 1"},
		"an update that lacks a secret": {ready + `Service/web "status": {"desired": 1, "conditions": [{"type": "Updated", "status": "False", ` +
			`"reason": "SourceMissing", "message": "secret db does not exist"}]}`, "Service/web Degraded", "secret db does not exist"},
	})
}

// findingsCase has lines for site, their findings, and a part of the cause of the first.
type findingsCase struct{ objects, want, cause string }

func checkFindings(t *testing.T, cases map[string]findingsCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			in := site(t, c.objects)
			checkAnswers(t, in)
			all := health.Findings(in)
			var got []string
			for _, f := range all {
				got = append(got, fmt.Sprint(f.Key, " ", f.Health))
			}
			if strings.Join(got, ", ") != c.want {
				t.Fatalf("got %q, want %q", got, c.want)
			}
			if len(all) > 0 {
				if a, _ := Explain(in, all[0].Key); !strings.Contains(a.Cause, c.cause) {
					t.Errorf("the cause is %q, want %q in it", a.Cause, c.cause)
				}
			}
		})
	}
}

func TestTasksThatARecoveryLeftBehind(t *testing.T) {
	in := site(t, `Node/n2 "status": {"state": "Ready"}`)
	in.Node = "n1"
	in.AddCheck("store", true, "warning: 2 managers vote")
	in.AddCheck("recovered", true, "warning: tasks run here: web-1-1")
	all := health.Findings(in)
	if len(all) != 1 || all[0].Key.Name != "n1" {
		t.Fatalf("findings %v", all)
	}
	if a, _ := Explain(in, all[0].Key); !strings.HasSuffix(a.Cause, "but tasks run here: web-1-1") {
		t.Error(a.Cause)
	}
}

func TestMistakeInAKioskIsOneProblem(t *testing.T) {
	in := site(t, `Node/n1 "status": {"state": "Ready", "conditions": [{"type": "ManifestsApplied", "status": "False", "reason": "Refused", "message": "typo"}]}`)
	in.Node = "n1"
	in.AddCheck("manifests", false, "typo")
	if all := health.Findings(in); len(all) != 1 || all[0].Key.Kind != v1.SetKind.Name {
		t.Errorf("findings %v, want the set alone", all)
	}
	in.Problems = append(in.Problems, "containerd: it does not answer")
	if all := health.Findings(in); len(all) != 2 {
		t.Errorf("findings %v, want the node too", all)
	}
}

func TestAnswersStayTrue(t *testing.T) {
	const (
		down = `Node/n1 "status": {"state": "Down", "conditions": [{"type": "Ready", "status": "False", ` +
			`"message": "no heartbeat for 12s; its tasks are replaced elsewhere", "transitionTime": `
		said = `Event/e "spec": {"about": {"kind": "Node", "name": "n1"}}, "status": {"message": "no heartbeat for 12s; its tasks are replaced elsewhere"}` + "\n"
		db   = `Task/db-1-1 "spec": {"service": "db", "node": "n1", "mounts": [{"path": "/d", "volume": "db"}]}, "status": {"phase": "Running", "ready": true}
			Volume/db "status": {"node": "n1"}` + "\n"
	)
	for _, c := range []struct{ objects, kind, name, want string }{
		{said + down + `NOW}]}`, "Node", "n1", "node/n1 is down: no heartbeat for 12s\ntry: "},
		{db + down + `OLD}]}`, "Node", "n1", "node/n1 is down: no heartbeat for more than 60m\n  not replaced on other nodes: db-1-1\n"},
		{db + down + `NOW}]}`, "Task", "db-1-1", "which is down: no heartbeat for 12s; its data is on that node"},
		{db + `Node/n1 "spec": {"drain": "Gentle"}, "status": {"state": "Ready"}`, "Node", "n1", "try: warrenctl volume move db --to NODE"},
		{db + `Service/db "spec": {"update": {"strategy": "BlueGreen"}}, "status": {"desired": 1, ` +
			`"rollout": {"phase": "Progressing", "revision": 2, "template": "b", "serving": "b"}}`,
			"Service", "db", "service/db has switched new connections to revision 2; the older tasks stay on standby for 1m after the switch"},
	} {
		a, _ := Explain(site(t, c.objects), meta.Key{Kind: c.kind, Name: c.name})
		if got := strings.Join(a.Lines(), "\n"); !strings.Contains(got, c.want) {
			t.Errorf("got\n%s\nwant in it\n%s", got, c.want)
		}
	}
}
