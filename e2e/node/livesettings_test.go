//go:build e2e

package node

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/policy/nodesettings"
)

// declare replaces the settings in the cluster, and waits until the node reports them.
func declare(w *harness.Node, s v1.NodeSettings) {
	w.T.Helper()
	text, err := json.Marshal(s)
	if err != nil {
		w.T.Fatal(err)
	}
	w.Ctl("patch", "cluster/warren", "-p", fmt.Sprintf(`{"spec": {"nodeSettings": [{"set": %s}]}}`, text))
	awaitSettings(w, nodesettings.Shown(nodesettings.Values(s, "cluster"))...)
}

// awaitSettings waits until exactly these values of the cluster are in force.
func awaitSettings(w *harness.Node, want ...v1.NodeSetting) {
	w.T.Helper()
	w.Await(fmt.Sprint("the settings ", want), func() bool {
		got := harness.First[v1.Node](w, "nodes").Status.Settings.Values
		got = slices.DeleteFunc(got, func(v v1.NodeSetting) bool { return v.Source == nodesettings.Machine })
		return len(got) == len(want) && !slices.ContainsFunc(want, func(v v1.NodeSetting) bool { return !slices.Contains(got, v) })
	})
}

func TestLiveSettings(t *testing.T) {
	t.Parallel()
	w, dir := startNode(t), t.TempDir()
	write(t, filepath.Join(dir, "prices"), "1")
	granted := v1.NodeSettings{HostPaths: []string{dir}, Devices: []string{"scanner=/dev/loop4"}, PullParallel: 2}
	declare(w, granted)
	w.Apply(service("till", image+"devices: [{class: scanner}]\nmounts: [{hostPath: "+dir+", path: /shop}]"))
	till := w.AwaitTask("till", "runs", ready)

	t.Log("kept logs, while the task loses its grants")
	w.Apply(service("gone", image))
	gone := w.AwaitTask("gone", "runs", ready).Metadata.Name
	w.Ctl("delete", "service/gone")
	w.Await("the task is removed", func() bool { return len(w.Tasks("gone")) == 0 })
	w.Ctl("logs", gone)
	declare(w, v1.NodeSettings{KeptLogsAge: new(meta.Duration(time.Second))})
	w.Await("the log has expired", func() bool { return strings.Contains(w.Try("logs", gone).Stderr, "not found") })
	w.AwaitIdle()
	if s := harness.First[v1.Node](w, "nodes").Status; len(s.HostPaths) > 0 || len(s.Devices) > 0 {
		t.Errorf("the node still offers %q and %v", s.HostPaths, s.Devices)
	}
	checkAlive(w, till)
	for _, name := range []string{"/dev/loop4", "/shop/prices"} {
		if _, err := os.Stat((&fieldCheck{T: t, w: w, task: till}).path(name)); err != nil {
			t.Error(err)
		}
	}

	t.Log("a reboot")
	declare(w, granted)
	w.CutPower()
	w.StartAlone()
	again := w.AwaitTask("till", "runs again", func(t v1.Task) bool { return ready(t) && t.Status.Restarts > 0 })
	if again.Metadata.Name != till.Metadata.Name || again.Status.Failures > 0 {
		t.Errorf("after the reboot %s has %+v", again.Metadata.Name, again.Status)
	}

	t.Log("the machine wins")
	w.Terminate()
	w.StartAlone("--lock-settings", "allow-host-path,device", "--pull-parallel", "3")
	w.AwaitReady()
	awaitSettings(w)
	s := harness.First[v1.Node](w, "nodes").Status
	if len(s.HostPaths) > 0 || len(s.Devices) > 0 || len(s.Settings.Locked) != 2 || nodesettings.From(s.Settings.Values).PullParallel != 3 {
		t.Errorf("status = %+v, want only the machine's own settings", s)
	}
	contains(t, "the error", w.Warren("run", "--lock-settings", "devices").Stderr, `"devices" is not a setting`)
}

func TestSettingsHoldWhileCutOff(t *testing.T) {
	t.Parallel()
	c, dir := harness.New(t), t.TempDir()
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster()
	declare(m, v1.NodeSettings{HostPaths: []string{dir}, Devices: []string{"scanner=/dev/loop4"}})
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "w")
	w.ImportImage(m)
	m.Apply(service("till", image+"placement: {constraints: [node.name == w]}\n"+
		"devices: [{class: scanner}]\nmounts: [{hostPath: "+dir+", path: /shop}]"))
	m.AwaitTask("till", "runs", ready)
	w.AwaitIdle()
	m.KillWarren()
	w.CutPower()
	w.Start("run")
	w.AwaitTask("till", "runs again", func(t v1.Task) bool { return ready(t) && t.Status.Restarts > 0 })
}

func TestLivePullSettings(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	w.Env = []string{"HTTP_PROXY=", "http_proxy=", "HTTPS_PROXY=", "https_proxy="}
	shelf := newRegistryAt(w, "127.0.0.1:5001") // nothing listens at registryAddress
	shelf.push("hello:1", helloImage(t, "first", ""))
	shelf.push("hello:2", helloImage(t, "second", ""))
	big := randomLayer(t, 75, 4<<20)
	digest, size := digestOf(t, big)
	shelf.push("hello:big", helloWithLayers(t, "big", big))
	secure := &httptest.Server{Config: &http.Server{Handler: shelf, ReadHeaderTimeout: time.Minute}}
	secure.Listener = w.Listen("127.0.0.1:0")
	secure.StartTLS()
	t.Cleanup(secure.Close)
	w.StartAlone()
	w.AwaitReady()

	t.Log("a mirror and its authority")
	s := v1.NodeSettings{RegistryMirrors: []string{registryAddress + "=" + secure.URL}}
	declare(w, s)
	w.Apply(service("first", imageLine("hello:1")))
	w.AwaitOutput("cannot", "why", "service/first")
	s.RegistryCAs = []string{string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}))}
	declare(w, s)
	first := w.AwaitTask("first", "runs", ready)

	t.Log("a rate that is lifted during the download")
	s.PullRate = new(meta.Bytes(8 << 10))
	declare(w, s)
	w.Apply(service("big", imageLine("hello:big")))
	w.Await("the download is limited", func() bool {
		return harness.First[v1.Node](w, "nodes").Status.Downloading && shelf.count.Sent(digest) > 0
	})
	if got := unfinishedBytes(w); ingests(w) == 0 || got > size/2 {
		t.Errorf("the node has %d of %d bytes, want a slow download", got, size)
	}
	s.PullRate = nil
	declare(w, s)
	w.AwaitTask("big", "runs", ready)

	t.Log("a window, and then a mirror that only the proxy knows")
	later := time.Now().UTC().Add(6 * time.Hour)
	s.PullWindow = later.Format("15:04-") + later.Add(time.Hour).Format("15:04 UTC")
	declare(w, s)
	w.Apply(service("second", imageLine("hello:2")))
	w.AwaitOutput(regexp.QuoteMeta(later.Format("15:04")), "why", "service/second")
	declare(w, v1.NodeSettings{RegistryMirrors: []string{registryAddress + "=http://mirror.test"}, HTTPProxy: "http://" + shelf.address})
	w.AwaitTask("second", "runs", ready)
	checkAlive(w, first)
}
