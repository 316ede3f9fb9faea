package why

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

const (
	manualStandby    = `"every": "10s"`
	automaticStandby = `"every": "10s", "failover": "Automatic", "maxLoss": "1m"`
	copyOnTime       = `"node": "n2", "copy": {"turn": 2, "within": "20s"}`
	oldCopy          = `"node": "n2", "copy": {"turn": 2, "time": OLD, "message": "no space left"}`
)

// standbySite has a service that runs on n1 with the volume db.
func standbySite(t *testing.T, spec, status string) health.Input {
	t.Helper()
	return site(t, fmt.Sprintf(`Node/n2 "status": {"state": "Ready"}
		Node/n3 "status": {"state": "Down"}
		Volume/db "spec": {"standby": {%s}}, "status": {"node": "n1", "made": true, "standby": {"turn": 2, %s}}
		Service/web "status": {"desired": 1, "updated": 1, "ready": 1}
		Task/web-1-1 "spec": {"service": "web", "node": "n1", "mounts": [{"path": "/data", "volume": "db"}]}, `+
		`"status": {"phase": "Running", "ready": true}`, spec, status))
}

func TestStandbyHealth(t *testing.T) {
	const (
		armed    = copyOnTime + `, "maxLoss": "1m", "writer": {"turn": 2}`
		failover = copyOnTime + `, "failover": {"from": "n2", "copyTime": OLD, "time": `
	)
	for _, c := range []struct{ spec, status, want, answer string }{
		{manualStandby, copyOnTime, "Healthy ", "at most 20s old"},
		{automaticStandby, armed, "Healthy ", "at most 20s old"},
		{manualStandby, `"obstacle": "no other node"`, "Degraded NoStandby", "no other node"},
		{manualStandby, `"node": "n2"`, "Progressing FirstCopy", "first copy"},
		{manualStandby, `"node": "n2", "copy": {"turn": 1, "within": "20s"}`, "Progressing FirstCopy", "first copy"},
		{manualStandby, `"node": "n2", "copy": {"turn": 2, "message": "refused"}`, "Degraded NoCopy", "refused"},
		{manualStandby, `"node": "n2", "copy": {"turn": 2, "time": NOW}`, "Progressing CopyLate", "is late"},
		{manualStandby, `"node": "n2", "copy": {"turn": 2, "time": FUTURE}`, "Degraded CopyTooOld", "2027"},
		{manualStandby, copyOnTime + `, "writer": {"behind": -5}`, "Progressing CopyOutdated", "last restore"},
		{manualStandby, oldCopy, "Degraded CopyTooOld", "no space left"},
		{manualStandby, `"node": "n3"`, "Degraded StandbyDown", "why node/n3"},
		{manualStandby, copyOnTime + `, "missingImages": ["db:1"]`, "Progressing ImagesMissing", "db:1"},
		{automaticStandby, copyOnTime + `, "obstacle": "it needs a witness"`, "Degraded NoFailover", "witness"},
		{automaticStandby, copyOnTime + `, "writer": {"unleased": ["web-1-1"]}`, "Progressing NoFailover", "web-1-1"},
		{manualStandby, failover + "NOW}", "Degraded FailedOver", "written after 2026-11-01T11:00:00Z"},
		{manualStandby, failover + "OLD}", "Healthy ", "took over from node n2"},
	} {
		in := standbySite(t, c.spec, c.status)
		checkAnswers(t, in)
		db, web := health.Get[v1.Volume](&in, "db"), health.Get[v1.Service](&in, "web")
		a := health.Assess(in, db)
		if got := fmt.Sprint(a.Health, " ", a.Reason); got != c.want || a.Failed() != (a.Health == health.Degraded) {
			t.Errorf("%s: assessment = %+v, want %s, posted if Degraded", c.status, a, c.want)
		}
		if got, _ := Explain(in, db.Key()); !strings.Contains(strings.Join(got.Lines(), "\n"), c.answer) {
			t.Errorf("%s: answer = %q, want %q in it", c.status, got.Lines(), c.answer)
		}
		_, blamed := health.OutsideCause(in, web, health.Get[v1.Task](&in, "web-1-1"))
		if blamed || health.Judge(in, web) != health.Healthy || health.AssessMembers(in, "").Health != health.Healthy {
			t.Errorf("%s: the standby affects the service: %+v", c.status, health.Assess(in, web))
		}
	}
}

func TestStandbyImagesBecomeOverdue(t *testing.T) {
	in := standbySite(t, manualStandby, copyOnTime+`, "missingImages": ["db:1"]`)
	in.Now = in.Now.Add(startTime)
	if a := health.Assess(in, health.Get[v1.Volume](&in, "db")); !a.Failed() {
		t.Errorf("assessment = %+v, want a failure", a)
	}
}

func TestPromotionComesFirst(t *testing.T) {
	for name, fail := range map[string]func(*health.Input){
		"node down": func(in *health.Input) { health.Get[v1.Node](in, "n1").Status.State = v1.NodeDown },
		"data lost": func(in *health.Input) {
			health.Get[v1.Task](in, "web-1-1").Status = v1.TaskStatus{Phase: v1.TaskPreparing}
			lost := meta.Condition{Type: v1.ConditionReady, Status: meta.False, Reason: "Problem"}
			health.Get[v1.Volume](in, "db").Status.Conditions = meta.Conditions{lost}
		},
	} {
		in := standbySite(t, manualStandby, oldCopy)
		fail(&in)
		for _, key := range []meta.Key{{Kind: "Volume", Name: "db"}, serviceKey("web"), taskKey("web-1-1")} {
			a, _ := Explain(in, key)
			if len(a.Try) == 0 || !strings.HasPrefix(a.Try[0], "warrenctl volume promote db") {
				t.Errorf("%s: answer = %q, want promote as the first command", name, a.Lines())
			}
		}
	}
}

func TestMissingLeaseIsExplainedWithoutAMajority(t *testing.T) {
	in := standbySite(t, automaticStandby, copyOnTime)
	in.Stale, in.Node = true, "n1"
	health.Get[v1.Task](&in, "web-1-1").Status = v1.TaskStatus{Phase: v1.TaskRunning, Reason: v1.ReasonUndelivered,
		Message: "waits for the lease to write volume db: neither the managers nor the standby on node n2 answer"}
	for _, role := range []v1.Role{v1.RoleManager, v1.RoleWorker} {
		health.Get[v1.Node](&in, "n1").Status.Role = role
		for _, key := range []meta.Key{{Kind: "Volume", Name: "db"}, {Kind: "Node", Name: "n1"}, serviceKey("web"), taskKey("web-1-1")} {
			a, _ := Explain(in, key)
			got := strings.Join(a.Lines(), "\n")
			if !strings.Contains(got, "reconnect the standby") || strings.Contains(got, "takeover") != (role == v1.RoleManager) {
				t.Errorf("answer of a %s = %q, want its way out", role, got)
			}
		}
	}
}
