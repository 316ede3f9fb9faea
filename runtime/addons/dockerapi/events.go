package dockerapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// event is a message. That of a container has the fields that clients read before version 1.52, too.
type event struct {
	Status events.Action `json:"status,omitempty"`
	ID     string        `json:"id,omitempty"`
	From   string        `json:"from,omitempty"`
	events.Message
}

func newEvent(r replica, action events.Action, at time.Time) event {
	attributes := r.allLabels()
	attributes["name"], attributes["image"] = r.containerName, r.image
	if action == events.ActionDie {
		attributes["exitCode"] = strconv.Itoa(r.exitCode)
	}
	return event{action, r.id, r.image, events.Message{Type: events.ContainerEventType, Action: action, Scope: "local",
		Actor: events.Actor{ID: r.id, Attributes: attributes}, Time: at.Unix(), TimeNano: at.UnixNano()}}
}

// networkEvents returns an event for each network of a container.
func networkEvents(r replica, action events.Action, at time.Time) (all []event) {
	for _, name := range r.networks {
		attributes := map[string]string{"container": r.id, "name": name, "type": driverOf(name)}
		all = append(all, event{Message: events.Message{Type: events.NetworkEventType, Action: action, Scope: "local",
			Actor: events.Actor{ID: networkID(name), Attributes: attributes}, Time: at.Unix(), TimeNano: at.UnixNano()}})
	}
	return all
}

var eventFilters = map[string]filter[event]{
	"type":  where(func(e event, kind string) bool { return string(e.Type) == kind }),
	"scope": where(func(e event, scope string) bool { return e.Scope == scope }),
	"label": where(func(e event, label string) bool { return hasLabel(e.Actor.Attributes, label) }),
	"image": where(func(e event, image string) bool { return e.From == image || strings.HasPrefix(e.From, image+":") }),
	"event": where(func(e event, action string) bool { return strings.HasPrefix(string(e.Action)+":", action+":") }),
	"container": where(func(e event, ref string) bool {
		return e.Type == events.ContainerEventType && (strings.HasPrefix(e.ID, ref) || e.Actor.Attributes["name"] == ref)
	}),
	"network": where(func(e event, ref string) bool {
		return e.Type == events.NetworkEventType && isNetwork(e.Actor.Attributes["name"], ref)
	}),
	"config": noEvents, "daemon": noEvents, "node": noEvents, "plugin": noEvents, "secret": noEvents, "service": noEvents, "volume": noEvents,
}

var noEvents = where(matchNone[event])

func (a *API) events(w *response, req *http.Request) error {
	wanted, errFilters := parseFilters(req, eventFilters)
	since, until, errPeriod := period(req)
	view, errView := a.cluster.View(req.Context(), kinds...)
	if err := errors.Join(errFilters, errPeriod, errView); err != nil {
		return err
	}
	// Traefik lists, inspects each container, and only then asks for events. It would never learn what has changed between.
	seen := connectionOf(req).takeList()
	w.Header().Set("Content-Type", "application/json")
	send := func(all []event) error {
		for _, e := range all {
			if isTooLate := !until.IsZero() && e.TimeNano > until.UnixNano(); isTooLate || !wanted.match(e) {
				continue
			}
			if err := writeJSON(w, e); err != nil {
				return err
			}
		}
		return w.flush()
	}
	begin := a.limits.inTurn(func(*response, *http.Request) error {
		if seen == nil || !since.IsZero() {
			seen = newCatalog(nil)
			if err := seen.load(req.Context(), view); err != nil {
				return err
			}
		}
		return send(seen.history(since))
	})
	if err := begin(w, req); err != nil {
		return err
	}
	ctx, cancel := withEnd(req.Context(), until)
	defer cancel()
	for b := range view.Watch(ctx, seen.loaded) {
		if b.Err != nil {
			break
		}
		if err := send(seen.apply(b.Changes)); err != nil {
			return err
		}
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil
	}
	return store.ErrUnavailable // clients connect again, and list what they have missed
}

// withEnd returns a context that ends at a time, unless that is zero.
func withEnd(ctx context.Context, end time.Time) (context.Context, context.CancelFunc) {
	if end.IsZero() {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, end)
}

// history returns the past events that the tasks still tell of. Nothing else records them.
func (c *catalog) history(since time.Time) (all []event) {
	if since.IsZero() {
		return nil
	}
	for _, r := range c.replicas() {
		add := func(action events.Action, at time.Time) {
			if !at.Before(since) {
				all = append(all, newEvent(r, action, at))
			}
		}
		add(events.ActionCreate, r.created)
		add(events.ActionStart, r.started)
		add(events.ActionDie, r.finished)
	}
	slices.SortStableFunc(all, func(a, b event) int { return cmp.Compare(a.TimeNano, b.TimeNano) })
	return all
}

// apply takes in a commit, and returns its events.
func (c *catalog) apply(changes []store.Change) (all []event) {
	slots, before := c.touchedBy(changes), map[string]replica{}
	for _, s := range slots {
		for _, t := range c.slots[s] {
			before[t.id] = c.replica(t)
		}
	}
	for _, change := range changes {
		c.set(change.Key, change.Object)
	}
	var after []replica
	for _, s := range slots {
		for _, t := range c.slots[s] {
			after = append(after, c.replica(t))
		}
	}
	now := time.Now()
	add := func(r replica, actions []events.Action) {
		for _, action := range actions {
			all = append(all, newEvent(r, action, now))
		}
	}
	for _, id := range meta.SortedKeys(before) {
		if was := before[id]; c.tasks[was.name] == nil || c.tasks[was.name].id != id {
			all = append(all, reconnection(was, replica{task: &task{}}, now)...)
			add(was, removal(was))
		}
	}
	for _, is := range after {
		was, isKnown := before[is.id]
		if !isKnown {
			was = is
			was.task = &task{state: container.StateCreated}
			add(is, []events.Action{events.ActionCreate})
		}
		all = append(all, reconnection(was, is, now)...)
		add(is, transition(was, is))
	}
	return all
}

// touchedBy returns the slots whose containers a commit may change.
func (c *catalog) touchedBy(changes []store.Change) (slots []slot) {
	isTouched, next := map[slot]bool{}, newCatalog(nil)
	inBlueGreen := map[meta.Key]bool{} // there, one task can decide whether those of other slots get requests
	touch := func(t *task) {
		if t != nil && !isTouched[t.slot] {
			isTouched[t.slot], slots = true, append(slots, t.slot)
			if w := c.workloads[t.slot.workload]; w != nil && w.serving != "" {
				inBlueGreen[t.slot.workload] = true
			}
		}
	}
	for _, change := range changes {
		key := change.Key
		next.set(key, change.Object)
		isNodeChange := key.Kind == v1.NodeKind.Name && c.nodes[key.Name].isDown != next.nodes[key.Name].isDown
		switch {
		case key.Kind == v1.TaskKind.Name:
			touch(c.tasks[key.Name])
			touch(next.tasks[key.Name])
		case isNodeChange || !reflect.DeepEqual(c.workloads[key], next.workloads[key]):
			for _, t := range c.tasks {
				if t.slot.workload == key || isNodeChange && t.node == key.Name {
					touch(t)
				}
			}
		}
	}
	if len(inBlueGreen) > 0 {
		for _, t := range c.tasks {
			if inBlueGreen[t.slot.workload] {
				touch(t)
			}
		}
	}
	return slots
}

func removal(was replica) []events.Action {
	if was.hasProcess() {
		return []events.Action{events.ActionDie, events.ActionDestroy}
	}
	return []events.Action{events.ActionDestroy}
}

// reconnection tells when a list begins or ceases to have the networks of a container, or has other labels with them.
// caddy-docker-proxy then lists again; it ignores a change of health.
func reconnection(was, is replica, at time.Time) (all []event) {
	staysConnected := was.takesRequests() && is.takesRequests() && reflect.DeepEqual(was.workload, is.workload)
	if was.takesRequests() && !staysConnected {
		all = networkEvents(was, events.ActionDisconnect, at)
	}
	if is.takesRequests() && !staysConnected {
		all = append(all, networkEvents(is, events.ActionConnect, at)...)
	}
	return all
}

// maxUnseenRuns limits the events for a task that has kept crashing while its node was cut off.
const maxUnseenRuns = 10

// transition returns what has happened to a container. Traefik looks again only at start, die and health_status. So a
// change of where requests may go has one of these.
func transition(was, is replica) (actions []events.Action) {
	add := func(when bool, these ...events.Action) {
		if when {
			actions = append(actions, these...)
		}
	}
	isRunning := is.state == container.StateRunning
	hasNewProcess := is.hasProcess() && (!was.hasProcess() || is.restarts != was.restarts)
	mayHaveRun := !was.hasProcess() || is.restarts != was.restarts
	hasRunUnseen := mayHaveRun && !is.started.IsZero() && !is.started.Equal(was.started) // it may have ended, too
	hasStarted := hasNewProcess || hasRunUnseen
	isReconfigured := isRunning && !reflect.DeepEqual(was.workload, is.workload)
	health := events.ActionHealthStatusHealthy
	if is.health() != "" {
		health = events.ActionHealthStatus + ": " + events.Action(is.health())
	}
	hasNewHealth := is.health() != was.health() && (is.health() != container.Starting || !hasStarted)
	add(was.state == container.StateRunning && is.state == container.StateRemoving, health, events.ActionKill, events.ActionStop)
	add(was.hasProcess() && (hasStarted || !is.hasProcess()), events.ActionDie)
	for range min(is.runs-was.runs-1, maxUnseenRuns) {
		add(hasStarted, events.ActionStart, events.ActionDie)
	}
	add(hasStarted, events.ActionStart)
	add(hasStarted && !is.hasProcess(), events.ActionDie)
	add(was.containerName != is.containerName, events.ActionRename)
	add(isReconfigured, events.ActionUpdate)
	add(isReconfigured || isRunning && hasNewHealth, health)
	return actions
}
