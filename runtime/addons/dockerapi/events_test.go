package dockerapi

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/events"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func TestEventsOutlastTheService(t *testing.T) {
	web, task := service("web"), running("web", 1, 1)
	f := serve(t, web, task)
	stream := json.NewDecoder(f.open("GET", "/events?"+filters(`{"event": ["die", "destroy"]}`)).Body)
	f.commit(store.Op{Verb: store.Delete, Key: web.Key(), Guard: store.Any})
	task.Metadata.Deleted = began
	f.put(task)
	f.commit(store.Op{Verb: store.Delete, Key: task.Key(), Guard: store.Any})
	for _, want := range []events.Action{events.ActionDie, events.ActionDestroy} {
		var e event
		if err := stream.Decode(&e); err != nil {
			t.Fatal(err)
		}
		if about := e.Actor.Attributes; e.Action != want || about["name"] != "shop-web-1" || about["com.docker.compose.project"] != "shop" {
			t.Errorf("event %s of %v, want %s of shop-web-1 in the project shop", e.Action, about, want)
		}
	}
}

// A script runs three times. Whichever of its statuses are stored, each run has its events.
func TestEventsOfRunsBetweenTwoReports(t *testing.T) {
	statuses := []v1.TaskStatus{{Phase: v1.TaskStarting}}
	for restarts := range 3 {
		ran := v1.TaskStatus{Phase: v1.TaskRunning, Restarts: restarts, StartedAt: began.Add(time.Duration(restarts) * time.Second)}
		runs, next := ran, ran
		runs.PID, next.Restarts = 7, restarts+1
		statuses = append(statuses, runs, ran, next)
	}
	statuses = statuses[:len(statuses)-1] // the third end is final
	statuses[len(statuses)-1].Phase = v1.TaskFailed
	const start, die = events.ActionStart, events.ActionDie
	for stored := range 1 << (len(statuses) - 2) {
		o, got := running("web", 1, 1), []events.Action{}
		o.Status = statuses[0]
		was := newTask(o)
		for i, status := range statuses[1:] {
			if isLast := i == len(statuses)-2; !isLast && stored>>i&1 == 0 {
				continue
			}
			o.Status = status
			is := newTask(o)
			is.runs = is.runsAfter(was)
			got, was = append(got, transition(replica{task: was}, replica{task: is})...), is
		}
		got = slices.DeleteFunc(got, func(a events.Action) bool { return a != start && a != die })
		if want := []events.Action{start, die, start, die, start, die}; !slices.Equal(got, want) {
			t.Errorf("with the statuses %08b: got %v", stored, got)
		}
	}
}
