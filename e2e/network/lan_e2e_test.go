//go:build e2e

package network

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/network/netif"
)

const lanAddress = "198.51.100.210"

func lanService(name, parent, more string) string {
	return fmt.Sprintf(`apiVersion: warren.io/v1
kind: Service
metadata: {name: %s}
spec:
  image: "warren.io/hello:1"
  lan: [{address: %s/24, parent: %q, gateway: 198.51.100.254}]
  placement: {constraints: [node.role == worker]}
  %s
`, name, lanAddress, parent, more)
}

// plant is a manager, two workers, and a PC on their network.
type plant struct {
	*harness.Cluster
	m, pc *harness.Node
}

// answeringLinks returns the namespaces whose link to the LAN has a carrier and may send.
func (p *plant) answeringLinks() (found []string) {
	for _, m := range p.Nodes {
		paths, _ := filepath.Glob(filepath.Join(m.RunDir, "netns", "*"))
		for _, path := range paths {
			_ = netif.InNamespace(path, func() error { // it may be gone
				link, err := netlink.LinkByName("eth1")
				if err != nil || link.Attrs().OperState != netlink.OperUp {
					return err
				}
				queues, err := netlink.QdiscList(link)
				if len(queues) > 0 && queues[0].Type() != "blackhole" {
					found = append(found, path)
				}
				return err
			})
		}
	}
	return found
}

// watchForTwo fails the test if two tasks can answer at once.
func (p *plant) watchForTwo(ctx context.Context) {
	for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
		// One look takes a moment, in which the address may move.
		if links := p.answeringLinks(); len(links) > 1 && slices.Equal(links, p.answeringLinks()) {
			p.T.Errorf("two tasks answer: %s", links)
			return
		}
	}
}

// awaitAnswer waits until a ready task other than old answers the PC.
func (p *plant) awaitAnswer(old string) (task v1.Task) {
	p.T.Helper()
	p.Await("a task answers on the LAN", func() bool {
		name := p.visit()
		for _, task = range harness.Items[v1.Task](p.m, "tasks") {
			if task.Metadata.Name == name && name != old && task.Status.Ready {
				return true
			}
		}
		return false
	})
	return task
}

func (p *plant) visit() (task string) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: dial(p.pc.NetNS)}
	client := &http.Client{Timeout: 2 * time.Second, Transport: transport}
	var said struct{ Hostname string }
	if r, err := client.Get("http://" + lanAddress + ":8080/?format=json"); err == nil {
		_ = json.NewDecoder(r.Body).Decode(&said)
		r.Body.Close()
	}
	return said.Hostname
}

func (p *plant) awaitWhy(service, text string) {
	p.T.Helper()
	var out string
	defer func() { p.T.Log(out) }()
	p.Await("why says: "+text, func() bool {
		out = p.m.Try("why", "service/"+service).Out
		return strings.Contains(strings.Join(strings.Fields(out), " "), text)
	})
}

// TestLANAddress follows an address through the life of its service, in which no two tasks ever have it.
func TestLANAddress(t *testing.T) {
	c := harness.New(t)
	p := &plant{Cluster: c, m: c.Start("m", "a", "b")[0], pc: c.AddOutsider("pc")}
	p.m.Apply("apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\nspec: {allow: [HostNetwork]}\n")
	watched := make(chan struct{})
	t.Cleanup(func() { <-watched })
	go func() {
		defer close(watched)
		p.watchForTwo(t.Context())
	}()

	p.m.Apply(lanService("plc", "usb0", ""))
	p.awaitWhy("plc", "the node has no Ethernet link usb0; it has eth0")
	runIP(p.pc, "address", "add", lanAddress+"/32", "dev", "eth0")
	p.m.Apply(lanService("plc", "", `sidecars: [{name: side, command: [/hello], env: {PORT: "8081"}}]`))
	p.awaitWhy("plc", "uses it")
	runIP(p.pc, "address", "del", lanAddress+"/32", "dev", "eth0")
	task := p.awaitAnswer("")
	p.Await("the task resolves services", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		server := netip.MustParsePrefix(task.Status.Address + "/24").Masked().Addr().Next()
		resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dial(fmt.Sprintf("/proc/%d/ns/net", task.Status.PID))(ctx, network, server.String()+":53")
		}}
		found, _ := resolver.LookupHost(ctx, "tasks.plc.warren.")
		return slices.Contains(found, task.Status.Address)
	})

	p.m.Apply(lanService("copy", "", ""))
	p.awaitWhy("copy", "service plc has the LAN address "+lanAddress)
	p.m.Apply(lanService("plc", "eth0", ""))
	task = p.awaitAnswer(task.Metadata.Name)
	drained := task.Spec.Node
	p.m.Ctl("node", "drain", drained)
	if task = p.awaitAnswer(task.Metadata.Name); task.Spec.Service != "plc" || task.Spec.Node == drained {
		t.Fatalf("after the drain of %s, %s answers on %s", drained, task.Metadata.Name, task.Spec.Node)
	}
	p.m.Ctl("node", "uncordon", drained)
	p.m.Ctl("delete", "service/copy")

	process, _ := os.FindProcess(task.Status.PID)
	harness.Must(p.T, process.Kill())
	p.Await("it restarts", func() bool { return p.awaitAnswer("").Status.Restarts == 1 })
	p.testLateDevice()
	p.testLostNode(task)
}

func (p *plant) testLateDevice() {
	isDegraded := func() bool {
		return strings.Contains(p.m.Try("why", "service/plc").Out, "has problems")
	}
	p.Await("the service is healthy", func() bool { return !isDegraded() })
	runIP(p.pc, "address", "add", lanAddress+"/32", "dev", "eth0")
	harness.Must(p.T, p.pc.Do(func() error { // it asks for a neighbour, from that address
		from, to := &net.UDPAddr{IP: net.ParseIP(lanAddress)}, &net.UDPAddr{IP: net.ParseIP("198.51.100.211"), Port: 9}
		conn, err := net.DialUDP("udp4", from, to)
		if err == nil {
			defer conn.Close()
			_, err = conn.Write([]byte("?"))
		}
		return err
	}))
	p.awaitWhy("plc", "uses its LAN address")
	p.Await("the service is degraded", isDegraded)
	runIP(p.pc, "address", "del", lanAddress+"/32", "dev", "eth0")
	p.Await("the service recovers", func() bool { return !isDegraded() })
}

func (p *plant) testLostNode(task v1.Task) {
	home, name := p.Named(task.Spec.Node), task.Metadata.Name
	home.KillWarren()
	p.awaitWhy("plc", "warrenctl node drain "+home.Name)
	p.Await("the task answers without warren", func() bool { return p.visit() == name })
	home.Start("run")
	p.m.AwaitNodes(v1.NodeReady, "m", "a", "b")
	if got := p.m.AwaitTasks(1)[0].Metadata.Name; got != name {
		p.T.Fatalf("%s has replaced %s", got, name)
	}

	// The node is given up by mistake. It returns while no manager can tell it so.
	harness.Must(p.T, home.Cut())
	p.awaitWhy("plc", "warrenctl node drain "+home.Name)
	p.m.Ctl("node", "drain", home.Name, "--force")
	successor := p.awaitAnswer(name).Metadata.Name
	p.m.KillWarren()
	awaitRefusal := func(times int) {
		p.Await("the old task finds its address in use", func() bool {
			return strings.Count(home.Log(), "uses it") >= times
		})
		p.Await("the successor answers", func() bool { return p.visit() == successor })
	}
	before := strings.Count(home.Log(), "uses it")
	harness.Must(p.T, home.Heal())
	awaitRefusal(before + 1)
	home.CutPower()
	home.Start("run")
	awaitRefusal(before + 2)
}
