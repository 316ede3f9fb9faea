//go:build e2e

package secondday

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

func (d *day) tasks(a *app) []v1.Task {
	return slices.DeleteFunc(harness.Items[v1.Task](d.manager, "tasks"), func(t v1.Task) bool { return t.Spec.Service != a.service() })
}

func versionOf(t v1.Task) int {
	for _, e := range t.Spec.Env {
		if e.Name == "VERSION" {
			n, _ := strconv.Atoi(e.Value)
			return n
		}
	}
	return 0
}

// settle waits until an app runs as its manifest says, with all of its rows, where its data is.
func (d *day) settle(a *app) {
	d.T.Helper()
	var tasks []v1.Task
	d.Await(fmt.Sprintf("%d tasks of %s answer with version %d", a.replicas, a.service(), a.version), func() bool {
		s := harness.Find[v1.Service](d.site.manager, "services", a.service())
		tasks = d.tasks(a)
		good := 0
		for _, t := range tasks {
			if d.checkRows(a, t) && t.Metadata.Deleted.IsZero() && versionOf(t) == a.version {
				good++
			}
		}
		return s != nil && s.Status.ObservedGeneration == s.Metadata.Generation && s.Status.Updated == a.replicas &&
			good == a.replicas && len(tasks) == good
	})
	for _, t := range tasks {
		s := a.slots[t.Spec.Slot]
		if s == nil {
			s = &slot{number: t.Spec.Slot}
			a.slots[s.number] = s
		}
		if s.node != "" && s.node != t.Spec.Node {
			d.T.Fatalf("%s runs on %s, but its data belongs on %s", t.Metadata.Name, t.Spec.Node, s.node)
		}
		s.node = t.Spec.Node
		for volume := range t.Spec.Volumes() {
			s.volume = volume
		}
	}
}

// checkRows reports whether a task answers, and fails the test if its rows are wrong or have had a second writer.
func (d *day) checkRows(a *app, t v1.Task) (answers bool) {
	d.T.Helper()
	if !t.Status.Ready {
		return false
	}
	want := a.rows.expected(t.Spec.Slot) // before the request: rows keep coming
	r, err := httpFrom(d.node(t.Spec.Node).Host).Get("http://" + t.Status.Address + ":8080/rows/keys")
	if err != nil {
		return false
	}
	defer r.Body.Close()
	var got struct {
		Task, Refused string
		Keys          []string
	}
	if json.NewDecoder(r.Body).Decode(&got) != nil || got.Task != t.Metadata.Name { // another task may have the address by now
		return false
	}
	if got.Refused != "" {
		d.T.Fatalf("two writers: %s started while another task of %s was writing", got.Refused, a.service())
	}
	if err := want.compare(got.Keys); err != nil {
		d.T.Fatalf("%s on %s %v\n%s", t.Metadata.Name, t.Spec.Node, err, d.why(a))
	}
	return true
}

// awaitNewRow waits until the published port has acknowledged another row.
func (d *day) awaitNewRow(a *app) {
	d.T.Helper()
	next, _ := a.rows.progress()
	d.Await(a.service()+" acknowledges a row", func() bool {
		_, newest := a.rows.progress()
		return newest >= next
	})
}

// awaitReplaced waits until none of these tasks is left.
func (d *day) awaitReplaced(a *app, old []v1.Task) {
	d.T.Helper()
	d.Await("the tasks of "+a.service()+" are replaced", func() bool { return !d.anyLeft(a, old) })
}

func (d *day) anyLeft(a *app, old []v1.Task) bool {
	return slices.ContainsFunc(d.tasks(a), func(t v1.Task) bool {
		d.checkRows(a, t)
		return t.Metadata.Deleted.IsZero() && slices.ContainsFunc(old, func(o v1.Task) bool { return o.Metadata.UID == t.Metadata.UID })
	})
}

// awaitGone waits until the service and the volumes of an app are deleted. Those of a Compose project may stay, as in Docker.
func (d *day) awaitGone(a *app) {
	d.T.Helper()
	d.Await(a.service()+" and its volumes are gone", func() bool { return d.isGone(a) })
}

func (d *day) isGone(a *app) bool {
	return harness.Find[v1.Service](d.site.manager, "services", a.service()) == nil && len(d.tasks(a)) == 0 &&
		!slices.ContainsFunc(harness.Items[v1.Volume](d.manager, "volumes"), func(v v1.Volume) bool {
			return !a.way.compose && strings.HasPrefix(v.Metadata.Name+"-", a.name+"-")
		})
}

// checkUpdated fails the test unless the update that a command has just reported as complete is.
func (d *day) checkUpdated(a *app) {
	d.T.Helper()
	tasks := slices.DeleteFunc(d.tasks(a), func(t v1.Task) bool { return !t.Metadata.Deleted.IsZero() })
	if len(tasks) != a.replicas || slices.ContainsFunc(tasks, func(t v1.Task) bool { return !t.Status.Ready || versionOf(t) != a.version }) {
		d.T.Fatalf("exit code 0, but not %d ready tasks of version %d:\n%s", a.replicas, a.version, d.manager.Ctl("get", "tasks"))
	}
}

func (d *day) why(a *app) string {
	r := d.manager.Try("why", a.ref()) // a failure is an answer, too
	return r.Text()
}

func healthy(why string) bool {
	cause, _, _ := strings.Cut(why, "\n")
	return strings.Contains(cause, " is well") || strings.Contains(cause, " is healthy")
}

// checkWhy fails the test if why keeps calling a service healthy whose requests fail. Both take a moment to follow a change.
func (d *day) checkWhy(a *app) {
	d.T.Helper()
	tries := 0
	d.Await("why agrees with the requests to "+a.service(), func() bool {
		why := d.why(a)
		if !healthy(why) {
			return true
		}
		err := a.rows.write(d.T.Context())
		if tries++; err != nil && tries == 20 {
			d.T.Fatalf("requests fail: %v\n%s", err, why)
		}
		return err == nil
	})
}

// awaitWhy waits until why says that an app is not healthy, in words that include these. Meanwhile no task may start without its rows.
func (d *day) awaitWhy(a *app, words ...string) {
	d.T.Helper()
	var last string
	d.Await(fmt.Sprintf("why %s names a problem, with %q", a.ref(), words), func() bool {
		for _, t := range d.tasks(a) {
			d.checkRows(a, t)
		}
		why := d.why(a)
		if cause, _, _ := strings.Cut(why, "\n"); cause != last {
			d.note("why: %s", cause)
			last = cause
		}
		return !healthy(why) && !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(why, w) })
	})
}
