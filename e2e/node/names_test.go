//go:build e2e

package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// startUpstreamDNS answers at the first server of this machine's resolv.conf, as seen from the host, with 192.0.2.7 for every name.
func startUpstreamDNS(w *harness.Node) {
	w.T.Helper()
	conf, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil || len(conf.Servers) == 0 {
		w.T.Fatalf("resolv.conf of this machine names no server: %v", err)
	}
	w.Run("", "ip", "address", "add", conf.Servers[0], "dev", "lo") // already there if it is a loopback address
	var packets net.PacketConn
	if err := w.Do(func() error {
		packets, err = net.ListenPacket("udp", net.JoinHostPort(conf.Servers[0], "53"))
		return err
	}); err != nil {
		w.T.Fatal(err)
	}
	s := &dns.Server{PacketConn: packets, Handler: dns.HandlerFunc(func(rw dns.ResponseWriter, r *dns.Msg) {
		m := new(dns.Msg).SetReply(r)
		if r.Question[0].Qtype == dns.TypeA {
			rr, _ := dns.NewRR(r.Question[0].Name + " 60 A 192.0.2.7")
			m.Answer = []dns.RR{rr}
		}
		_ = rw.WriteMsg(m)
	})}
	go func() { _ = s.ActivateAndServe() }()
	w.T.Cleanup(func() { _ = packets.Close() })
}

// addressesOf returns those of a service's ready tasks, as a lookup prints them.
func addressesOf(w *harness.Node, service string) string {
	var all []string
	for _, t := range w.CurrentTasks(service) {
		all = append(all, t.Status.Address)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// lookup resolves a name within a task.
func lookup(w *harness.Node, from v1.Task, name string) string {
	return strings.TrimSpace(w.Ctl("exec", from.Metadata.Name, "--", "/inside", "lookup", name))
}

// TestNames checks that a task finds services, tasks and outside names.
func TestNames(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	startUpstreamDNS(w)
	w.Apply(service("web", image+"replicas: 2\nports: [{port: 80, targetPort: 8080}]")+
		service("db", image+"replicas: 2\nports: [{port: 8080}]\nvip: None"), "--wait")
	probe := taskWithTools(w, "probe", "")
	w.Await("all back-ends", func() bool {
		return len(harness.Item[v1.VIP](w, "vips", "web").Spec.Backends) == 2 && len(harness.Item[v1.VIP](w, "vips", "db").Spec.Backends) == 2
	})
	first := func() string {
		for _, b := range harness.Item[v1.VIP](w, "vips", "web").Spec.Backends {
			if b.Slot == 1 {
				return b.Address
			}
		}
		return "none"
	}
	for name, want := range map[string]string{
		"web": harness.Item[v1.VIP](w, "vips", "web").Spec.Address, "web.warren": harness.Item[v1.VIP](w, "vips", "web").Spec.Address, "tasks.web": addressesOf(w, "web"), "tasks.web.warren": addressesOf(w, "web"),
		"web-1.web": first(), "db": addressesOf(w, "db"), "probe": probe.Status.Address, "example.com": "192.0.2.7",
		"nothing.warren": "not found",
	} {
		w.Await(name+" leads to "+want, func() bool { return lookup(w, probe, name) == want })
	}
	w.Ctl("scale", "service/db", "--replicas", "0")
	w.Await("db has no address", func() bool { return lookup(w, probe, "db") == "not found" })
	if got := readMetrics(w); got[`warren_dns_queries_total{outcome="services"}`] == 0 || got[`warren_dns_queries_total{outcome="forwarded"}`] == 0 {
		t.Error("queries are not counted")
	}
	w.Ctl("delete", "service/web")
	w.Await("web is gone", func() bool { return lookup(w, probe, "web.warren") == "not found" })
}

// dnsProcess returns the PID of the process that answers names.
func dnsProcess(w *harness.Node) int {
	var r struct{ PID int }
	data, err := os.ReadFile(filepath.Join(w.RunDir, "companions", "dns"))
	if err != nil || json.Unmarshal(data, &r) != nil {
		return 0
	}
	return r.PID
}

// TestNamesGoOn checks that a task with 100 lookups a second gets every answer while warren is killed and restarted, and while the process
// that answers is killed.
func TestNamesGoOn(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"ports: [{port: 80, targetPort: 8080}]"), "--wait")
	probe := taskWithTools(w, "probe", "")
	w.Await("web has an address", func() bool { return lookup(w, probe, "web") == harness.Item[v1.VIP](w, "vips", "web").Spec.Address })

	cmd := w.Command(t.Context(), "nsenter", "-t", fmt.Sprint(probe.Status.PID), "-n", "-m", "/inside", "lookups", "web")
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	end, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	first := dnsProcess(w)
	for range 2 {
		w.KillWarren()
		time.Sleep(500 * time.Millisecond) // for some lookups without warren
		w.StartAlone()
		w.AwaitReady()
	}
	w.Await("the host is open", func() bool { return w.Get("/readyz").Code == http.StatusOK })
	if now := dnsProcess(w); now != first || now == 0 {
		t.Errorf("names were answered by process %d, and now by %d", first, now)
	}
	for range 2 {
		old := dnsProcess(w)
		if err := syscall.Kill(old, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		w.Await("another process answers", func() bool { now := dnsProcess(w); return now != 0 && now != old })
	}
	_ = end.Close()
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	t.Log(out.String())
	if !strings.HasSuffix(out.String(), " failed 0\n") {
		t.Error("a name was not found")
	}
	last := dnsProcess(w)
	w.Warren("stop", "--tasks").Must().Text()
	harness.Must(w.T, w.AwaitExit())
	w.Await("nobody answers names after stop --tasks", func() bool { return syscall.Kill(last, 0) != nil })
}
