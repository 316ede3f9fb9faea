package dockerapi

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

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

func TestEventsOfRunsBetweenTwoReports(t *testing.T) {
	const start, die = events.ActionStart, events.ActionDie
	was := replica{task: &task{state: container.StateRunning, started: began}}
	for restarts, want := range [][]events.Action{{die}, {die, start, die}, {die, start, die, start, die}} {
		is := replica{task: &task{state: container.StateExited, started: began.Add(time.Duration(restarts)), restarts: restarts}}
		if got := transition(was, is); !slices.Equal(got, want) {
			t.Errorf("after %d restarts: got %v, want %v", restarts, got, want)
		}
	}
}
