package why

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func shortNode(shortages string) string {
	return `Node/n1 "status": {"state": "Ready", "shortages": [` + shortages + "]}\n"
}

func serviceWithTask(name, status string) string {
	return `Service/` + name + ` "status": {"desired": 1, "updated": 1}` + "\n" +
		`Task/` + name + `-1-1 "spec": {"service": "` + name + `", "node": "n1"}, "status": {"phase": "Running", ` + status + "}\n"
}

const (
	leak = `{"resource": "memory", "acute": true, "offender": "ads", "task": "ads-1-1", "victims": ["db"], ` +
		`"message": "task ads-1-1 was stopped because it took 700Mi of memory and left only 30Mi for db and the node"}`
	lowDisk = `{"resource": "disk", "path": "/data", "offender": "ads", "task": "ads-1-1", "victims": ["db"], ` +
		`"message": "less than 160Mi of disk space are left at /data; task ads-1-1 has taken most lately"}`
	runs    = `"ready": true, "pid": 7`
	evicted = `"failures": 1, "exitCode": 137, "reason": "Evicted", "exitReason": "Evicted", "finishedAt": OLD, ` +
		`"message": "stopped because it took 611Mi; it waits for 128Mi of disk space at /data"`
	preempted = `"exitCode": 137, "reason": "Preempted", "exitReason": "Preempted", ` +
		`"message": "killed because the machine ran out of memory, of which task ads-1-1 had taken 700Mi"`
)

func TestFindingsOfShortages(t *testing.T) {
	ads, db := serviceWithTask("ads", runs), serviceWithTask("db", runs)
	again := func(reason, since string) string {
		return runs + `, "restarts": 4, "exitCode": 137, "exitReason": "` + reason + `", "startedAt": ` + since
	}
	once := func(reason, since string) string { return strings.Replace(again(reason, since), "4", "1", 1) }
	checkFindings(t, map[string]findingsCase{
		"the offender is held back": {shortNode(leak) + serviceWithTask("ads", evicted) + db,
			"Service/ads Failing, Node/n1 Degraded", "it was stopped because it took"},
		"the offender runs again": {shortNode(leak) + serviceWithTask("ads", once("OOMKilled", "NOW")) + db,
			"Node/n1 Degraded, Service/ads Degraded", "is short of memory because of service/ads: task ads-1-1 was stopped"},
		"evicted lately": {serviceWithTask("ads", once("Evicted", "NOW")), "Service/ads Degraded", "what its neighbours need"},
		"opted out since": {objects: strings.Replace(serviceWithTask("ads", once("Evicted", "NOW")),
			`"status"`, `"spec": {"eviction": "Never"}, "status"`, 1)},
		"evicted long ago": {objects: serviceWithTask("ads", once("Evicted", "OLD"))},
		"it waits for space for days": {serviceWithTask("ads", evicted),
			"Service/ads Failing", "it waits for 128Mi of disk space at /data"},
		"a victim is killed":  {serviceWithTask("db", preempted), "Service/db Failing", "task ads-1-1 had taken 700Mi; the cause is node/n1"},
		"a victim runs again": {objects: serviceWithTask("db", again("Preempted", "NOW"))},
		"a warning": {shortNode(lowDisk) + ads + db, "Node/n1 Degraded",
			"is running out of disk space: less than 160Mi of disk space are left at /data; task ads-1-1 has taken most lately; " +
				"it shares the node with db"},
		"a volume exceeds a size that is not enforced": {`Volume/cam "spec": {"size": "50Mi"}, "status": {"node": "n1", "made": true, ` +
			`"used": "608Mi", "conditions": [{"type": "Fits", "status": "False", "message": "it has more than 50Mi"}]}`,
			"Volume/cam Degraded", "it holds 608Mi, and its disk does not enforce the size"},
	})
}

func TestAnswersInShortages(t *testing.T) {
	const (
		killed = `"failures": 1, "exitCode": 137, "reason": "OOMKilled", "exitReason": "OOMKilled", "finishedAt": NOW, ` +
			`"message": "killed because the machine ran out of memory; started again at 12:00:01Z"`
		machineRanOut = `Event/e "spec": {"about": {"kind": "Task", "name": "db-1-1"}, "reason": "OOMKilled"}, ` +
			`"status": {"last": NOW, "message": "one of its processes was killed because the machine ran out of memory"}`
	)
	limited := func(status string) string {
		return strings.Replace(serviceWithTask("db", status), `"node"`, `"resources": {"limits": {"memory": "256Mi"}}, "node"`, 1)
	}
	crashed := serviceWithTask("db", `"failures": 1, "exitCode": 1, "message": "exited with code 1"`)
	ranAgain := runs + `, "restarts": 1, "exitCode": 137, "exitReason": "OOMKilled", "finishedAt": NOW`
	for name, c := range map[string]struct{ objects, about, want string }{
		"a victim names its neighbour": {shortNode(leak) + crashed, "Service/db", "node n1 is short of memory because of service/ads"},
		"the way out":                  {shortNode(leak), "Node/n1", "a limit for service/ads protects the others\ntry: warrenctl help shortages"},
		"how to opt out":               {serviceWithTask("ads", evicted), "Service/ads", `warrenctl patch service/ads -p '{"spec": {"eviction": "Never"}}'`},
		"a writer is told in time": {shortNode(lowDisk) + serviceWithTask("ads", runs), "Service/ads",
			"is healthy: its task is running\n  node n1 is running out of disk space"},
		"before the restart": {serviceWithTask("db", killed), "Task/db-1-1", "it was killed because the machine ran out of memory; its restart"},
		"after the restart":  {limited(ranAgain) + machineRanOut, "Task/db-1-1", "1 restart: one of its processes was killed because"},
	} {
		kind, object, _ := strings.Cut(c.about, "/")
		a, _ := Explain(site(t, c.objects), meta.Key{Kind: kind, Name: object})
		if got := strings.Join(a.Lines(), "\n"); !strings.Contains(got, c.want) {
			t.Errorf("%s: got\n%s\nwant in it\n%s", name, got, c.want)
		}
	}
}

func TestImageThatDoesNotFitIsItsOwnCause(t *testing.T) {
	const sizes = "it needs at least 900 MiB and has to leave 128 MiB for tasks, but about 10 MiB are free at /data"
	in := site(t, shortNode(`{"resource": "disk", "acute": true, "message": "the machine is out of disk space"}`)+
		`Service/web "status": {"desired": 1, "updated": 1}`+"\n"+
		`Task/web-1-1 "spec": {"service": "web", "node": "n1", "image": "web:2"}, "status": {"phase": "Preparing", `+
		`"reason": "ImagePull", "roomNeeded": "1028Mi", "message": "no space left on device for the image: `+sizes+`"}`)
	for _, key := range []meta.Key{serviceKey("web"), taskKey("web-1-1")} {
		a, _ := Explain(in, key)
		got := strings.Join(a.Lines(), "\n")
		if !strings.Contains(got, sizes) || strings.Contains(got, "get volumes") || strings.Contains(got, "the cause is node") {
			t.Errorf("why %s does not blame the image:\n%s", key, got)
		}
	}
}

func TestLowDiskHoldsUpNoUpgrade(t *testing.T) {
	for shortage, want := range map[string]bool{lowDisk: false, leak: true} {
		if _, got := health.ObstacleToRestart(site(t, shortNode(shortage))); got != want {
			t.Errorf("obstacle = %t, want %t, with %s", got, want, shortage)
		}
	}
}

func TestShortageHidesNoReleaseInSilence(t *testing.T) {
	for since, want := range map[string]health.Health{"NOW": health.Progressing, "OLD": health.Degraded} {
		in := site(t, shortNode(leak)+serviceWithTask("web", `"reason": "Starting"`)+
			`Service/web "status": {"desired": 1, "rollout": {"phase": "Progressing", "revision": 2}, `+
			`"conditions": [{"type": "Updated", "status": "False", "transitionTime": `+since+`}]}`)
		web := health.Get[v1.Service](&in, "web")
		health.Get[v1.Task](&in, "web-1-1").Metadata.Owner.UID = web.Metadata.UID
		aspects := health.Aspects(in, web)
		i := slices.IndexFunc(aspects, func(a health.Assessment) bool { return a.Topic == v1.TopicRollout })
		if i < 0 {
			t.Fatalf("since %s: no aspect is about the rollout: %+v", since, aspects)
		}
		a := aspects[i]
		const message = "revision 2 is not judged or rolled back while node n1 is short of memory because of service/ads"
		if a.Health != want || a.Message != message {
			t.Errorf("since %s: got %+v, want %s: %s", since, a, want, message)
		}
	}
}
