//go:build e2e

package node

import (
	"encoding/json"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// answerAt returns the name of the task that answers at an address, or "".
func answerAt(w *harness.Node, address string) string {
	var h hello
	if a := w.Visit("http://" + address + "/?format=json"); a.Err != nil || json.Unmarshal([]byte(a.Body), &h) != nil {
		return ""
	}
	return h.Task
}

// answersAt returns the names of the tasks that answer at an address over many requests, with "" for failed requests.
func answersAt(w *harness.Node, address string) []string {
	var all []string
	for range 40 {
		all = append(all, answerAt(w, address))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func namesOfTasks(tasks []v1.Task) []string {
	var all []string
	for _, t := range tasks {
		all = append(all, t.Metadata.Name)
	}
	slices.Sort(all)
	return all
}

const reached = image + `
ports:
- {port: 80, targetPort: 8080, publish: Cluster, hostPort: 8000}
- {port: 90, targetPort: 8080}
replicas: 3`

// TestServiceIsReached checks that a service has a permanent address that leads to its ready tasks, also during and after a kill of warren.
func TestServiceIsReached(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", reached)+service("plain", image)+
		service("sticky", image+"replicas: 3\naffinity: ClientIP\nports: [{port: 8080}]"), "--wait")
	w.Await("three back-ends", func() bool { return len(harness.Item[v1.VIP](w, "vips", "web").Spec.Backends) == 3 })
	vip := harness.Item[v1.VIP](w, "vips", "web").Spec.Address
	if a, err := netip.ParseAddr(vip); err != nil || !netip.MustParsePrefix(v1.DefaultServiceNetwork).Contains(a) {
		t.Fatalf("the virtual IP is %q", vip)
	}
	w.Await("a service without ports has a back-end", func() bool { return len(harness.Item[v1.VIP](w, "vips", "plain").Spec.Backends) == 1 })
	if v := harness.Item[v1.VIP](w, "vips", "plain").Spec; v.Address != "" {
		t.Errorf("a service without ports is reached by %+v", v)
	}
	w.Await("three back-ends", func() bool { return len(harness.Item[v1.VIP](w, "vips", "sticky").Spec.Backends) == 3 })
	w.Await("with affinity one task answers a client", func() bool { // once the node knows all three
		got := answersAt(w, harness.Item[v1.VIP](w, "vips", "sticky").Spec.Address+":8080")
		return len(got) == 1 && got[0] != ""
	})
	everywhere := func(what string) {
		t.Helper()
		for _, address := range []string{vip + ":80", vip + ":90", w.Address.Addr().String() + ":8000", "127.0.0.1:8000"} {
			w.Await(what+" at "+address, func() bool { return slices.Equal(answersAt(w, address), namesOfTasks(w.CurrentTasks("web"))) })
		}
	}
	everywhere("all tasks answer")
	w.Ctl("scale", "service/web", "--replicas", "2")
	w.Await("two back-ends", func() bool { return len(harness.Item[v1.VIP](w, "vips", "web").Spec.Backends) == 2 })
	everywhere("after scaling")
	testPortInUse(w)
	w.KillWarren()
	if answerAt(w, vip+":80") == "" {
		t.Error("no connection is led to tasks while warren is dead")
	}
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("scale", "service/web", "--replicas", "1")
	w.Await("one back-end", func() bool { return len(harness.Item[v1.VIP](w, "vips", "web").Spec.Backends) == 1 })
	everywhere("after a restart")
	if now := harness.Item[v1.VIP](w, "vips", "web").Spec.Address; now != vip {
		t.Errorf("the virtual IP was %s and is %s", vip, now)
	}
	w.Ctl("delete", "service/web")
	w.Await("the virtual IP goes with its service", func() bool { return harness.Item[v1.VIP](w, "vips", "web").Spec.Address == "" })
	w.Await("its port is closed", func() bool { err := w.Visit("http://127.0.0.1:8000").Err; return isRefused(err) })
}

// testPortInUse checks that a program of the machine keeps its port, and that users are told.
func testPortInUse(w *harness.Node) {
	w.T.Helper()
	var l net.Listener
	if err := w.Do(func() (err error) { l, err = net.Listen("tcp", ":8088"); return err }); err != nil {
		w.T.Fatal(err)
	}
	defer l.Close()
	late := service("late", image+"ports: [{port: 80, targetPort: 8080, publish: Cluster, hostPort: 8088}]")
	waited := w.Feed(late, "apply", "-f", "-", "--wait")
	if waited.Code == 0 {
		w.T.Error("the wait succeeds although another program has the port")
	}
	contains(w.T, "the failed wait", waited.Stderr, "holds TCP port 8088")
	w.Await("an event about the port", func() bool {
		return slices.ContainsFunc(w.Events("node/n1", "PortInUse"), func(e v1.Event) bool { return strings.Contains(e.Status.Message, "port 8088") })
	})
	r := w.Feed(service("second", image+"ports: [{port: 80, publish: Cluster, hostPort: 8088}]"), "apply", "-f", "-")
	contains(w.T, "the refusal", r.Stderr, "TCP port 8088 of the nodes is taken by Service/late")
}

func isRefused(err error) bool {
	return err != nil && strings.Contains(err.Error(), "connection refused")
}
