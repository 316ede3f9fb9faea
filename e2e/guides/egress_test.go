//go:build e2e

package guides

import (
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/network/netif"
)

const erpByName, plcAddress = "erp.example.com:443", "192.168.10.7:502"

// workshop is the gateway of the guide, with the ERP at its first card and the PLC at its second.
type workshop struct {
	*reader
	gateway, erp, plc *harness.Node
	erpAddress        string
	isClosed          bool // the plant network
}

func TestEgress(t *testing.T) {
	t.Parallel()
	f := newWorkshop(t)
	n := f.gateway

	f.follow("Watch first")
	first := f.awaitTask("node-red")
	f.expect("in the mode Report", map[string]bool{erpByName: true, plcAddress: true})
	open, err := f.dial(first, plcAddress)
	harness.Must(t, err)
	defer open.Close()
	harness.Must(t, echo(open))
	f.follow("Read what it reaches", "Enforce the rules")

	if err := echo(open); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the open connection to the PLC: %v, want a reset", err)
	}
	harness.Must(t, open.Close())
	fenced := map[string]bool{erpByName: true, "erp.example.com:80": false, plcAddress: false}
	f.expect("with the rules", fenced)
	if now := f.awaitTask("node-red"); now.Metadata.Name != first.Metadata.Name || now.Status.PID != first.Status.PID {
		t.Errorf("the rules have restarted %s", first.Metadata.Name)
	}
	f.checkDebug()
	f.awaitOutput("warrenctl why service/node-red", "refused 192.168.10.7:502:")
	editor, err := f.erp.Dial(t.Context(), "tcp", net.JoinHostPort(n.Address.Addr().String(), "1880"))
	harness.Must(t, err)
	harness.Must(t, editor.Close())

	n.Ctl("patch", "service/node-red", "--type=merge", "-p", `{"spec": {"args": ["-exit=1"], "update": {"failureAction": "Rollback"}}}`)
	n.Await("the update is rolled back", func() bool {
		rollout := harness.Items[v1.Service](n, "services")[0].Status.Rollout
		return rollout != nil && rollout.Phase == v1.RolledBack
	})
	f.expect("after a rollback", fenced)

	n.Apply(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: plc-poller}, spec: {image: `+hello+`}}`, "--wait")
	f.follow("Close the plant network")
	f.isClosed = true
	f.skip("Reference")
	// This one connects with its first packet, again and again.
	intrusions := serveEcho(f.plc, "192.168.10.7:503")
	n.Apply(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: intruder}, spec: {image: ` + hello + `,
  args: [-connect, "192.168.10.7:503"], egress: {allow: [{to: 192.168.10.0/24}]}}}`)
	f.awaitOutput("warrenctl why service/intruder", "refused 192.168.10.7:503:", "an admin has to run")

	nodeRED, poller := f.awaitTask("node-red"), f.awaitTask("plc-poller")
	n.KillWarren()
	f.expectPackets("while warren is dead", nodeRED, poller)

	n.CutPower()
	f.plugPLC()
	rebooted := time.Now()
	harness.Must(t, f.start(n))
	nodeRED, poller = f.awaitTaskSince("node-red", rebooted), f.awaitTaskSince("plc-poller", rebooted)
	f.expect("after a reboot", fenced)
	f.expectPackets("after a reboot", nodeRED, poller)
	f.awaitOutput("warrenctl why service/intruder", "refused 192.168.10.7:503:") // the reboot has erased the earlier counts
	if count := intrusions.Load(); count > 0 {
		t.Errorf("the intruder has reached the PLC %d times", count)
	}
}

func newWorkshop(t *testing.T) *workshop {
	r := newReader(t, "egress")
	f := &workshop{reader: r, gateway: r.add("n1"), erp: r.add("erp"), plc: r.add("plc")}
	erp := f.erp.Address.Addr().String()
	f.erpAddress = erp + ":443"
	f.plugPLC()
	serveEcho(f.erp, f.erpAddress)
	serveEcho(f.erp, erp+":80")
	serveEcho(f.plc, plcAddress)
	serveName(f.erp, "erp.example.com.")
	r.replace("192.168.1.20", erp)
	r.replace("nodered/node-red:4.0", hello+"\n  env: {PORT: '1880'}\n  dns: {forwarders: ["+erp+"]}")
	harness.Must(t, r.start(f.gateway))
	f.gateway.ImportImage(f.gateway)
	return f
}

// plugPLC gives the gateway its second card, which a reboot of the testbed removes.
func (f *workshop) plugPLC() {
	harness.Must(f.T, f.shell(f.plc, "ip link delete eth1 2>/dev/null || true"))
	harness.Must(f.T, f.shell(f.gateway, "ip link add eth1 type veth peer name eth1 netns "+f.plc.NetNS))
	harness.Must(f.T, f.shell(f.gateway, "ip address add 192.168.10.1/24 dev eth1; ip link set eth1 up"))
	harness.Must(f.T, f.shell(f.plc, "ip address add 192.168.10.7/24 dev eth1; ip link set eth1 up"))
}

func (f *workshop) awaitTask(service string) v1.Task { return f.awaitTaskSince(service, time.Time{}) }

func (f *workshop) awaitTaskSince(service string, since time.Time) (found v1.Task) {
	f.T.Helper()
	f.Await("a task of "+service+" is ready", func() bool {
		for _, found = range harness.Items[v1.Task](f.gateway, "tasks") {
			works := found.Status.Ready && found.Metadata.Deleted.IsZero() && len(found.Spec.Args) == 0
			if works && found.Spec.Service == service && !found.Status.StartedAt.Before(since.Truncate(time.Second)) {
				return true
			}
		}
		return false
	})
	return found
}

// expect connects from Node-RED with exec, and compares the result with the answer of network reach.
func (f *workshop) expect(when string, reaches map[string]bool) {
	f.T.Helper()
	task := f.awaitTask("node-red").Metadata.Name
	for address, want := range reaches {
		r := f.gateway.Try("exec", task, "--", "/hello", "-connect", address, "-exit=0")
		if want && !r.OK() || !want && !strings.Contains(r.Stderr, "connection refused") {
			f.T.Errorf("%s, %s: %v, want reachable: %v", when, address, r, want)
		}
		doubts := 0
		if f.isClosed && address == erpByName { // the name might lead into the range
			doubts = 1
		}
		if r := f.gateway.Try("network", "reach", task, address); want != (r.OK()) || strings.Count(r.Out, "\n  uncertain: ") != doubts {
			f.T.Errorf("%s, network reach says of %s: %s", when, address, r.Out)
		}
	}
}

func (f *workshop) checkDebug() {
	debug := func(address string) (string, error) {
		r := f.gateway.Try("debug", "task", "service/node-red", "--image", hello, "--", "/hello", "-connect", address, "-exit=0")
		return r.Stderr, r.Err
	}
	if errs, err := debug(erpByName); err != nil {
		f.T.Errorf("debug does not reach the ERP: %v %s", err, errs)
	}
	if errs, _ := debug(plcAddress); !strings.Contains(errs, "connection refused") {
		f.T.Errorf("debug is not refused the PLC: %s", errs)
	}
}

// expectPackets connects from the namespaces of tasks, without warren's help.
func (f *workshop) expectPackets(when string, nodeRED, poller v1.Task) {
	f.T.Helper()
	for _, c := range []struct {
		from v1.Task
		to   string
		want error
	}{{nodeRED, f.erpAddress, nil}, {nodeRED, plcAddress, syscall.ECONNREFUSED}, {poller, plcAddress, nil}} {
		conn, err := f.dial(c.from, c.to)
		if err == nil {
			err = errors.Join(echo(conn), conn.Close())
		}
		if !errors.Is(err, c.want) {
			f.T.Errorf("%s, from %s to %s: %v, want %v", when, c.from.Metadata.Name, c.to, err, c.want)
		}
	}
}

func (f *workshop) dial(from v1.Task, address string) (conn net.Conn, err error) {
	err = netif.InNamespace(filepath.Join(f.gateway.RunDir, "netns", from.Metadata.Name), func() error {
		conn, err = net.DialTimeout("tcp", address, harness.Timeout)
		return err
	})
	return conn, err
}

func echo(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(harness.Timeout)); err != nil {
		return err
	}
	if _, err := conn.Write([]byte{1}); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 1))
	return err
}

// serveEcho returns the number of connections so far.
func serveEcho(n *harness.Node, address string) *atomic.Int64 {
	var listener net.Listener
	harness.Must(n.T, n.Do(func() (err error) {
		listener, err = net.Listen("tcp", address)
		return err
	}))
	n.T.Cleanup(func() { _ = listener.Close() })
	count := &atomic.Int64{}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			count.Add(1)
			go func() {
				defer conn.Close()
				release := context.AfterFunc(n.T.Context(), func() { _ = conn.Close() })
				defer release()
				_, _ = io.Copy(conn, conn)
			}()
		}
	}()
	return count
}

// serveName makes a machine the DNS server for its own name.
func serveName(n *harness.Node, name string) {
	server := &dns.Server{Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		reply.RecursionAvailable = true
		if q := query.Question[0]; !strings.EqualFold(q.Name, name) {
			reply.Rcode = dns.RcodeNameError
		} else if q.Qtype == dns.TypeA {
			header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: n.Address.Addr().AsSlice()}}
		}
		_ = w.WriteMsg(reply)
	})}
	harness.Must(n.T, n.Do(func() (err error) {
		server.PacketConn, err = net.ListenPacket("udp", n.Address.Addr().String()+":53")
		return err
	}))
	n.T.Cleanup(func() { _ = server.PacketConn.Close() })
	go func() { _ = server.ActivateAndServe() }()
}

// countsAndAges are the parts of an output that differ from run to run.
var countsAndAges = regexp.MustCompile(`\d+ packets?,( the last)? \w+ ago|\s+`)

// compareConsole runs the commands of a console block on n1 until they print the lines that the guide shows.
func (r *reader) compareConsole(block string) {
	for _, example := range strings.Split("\n"+block, "\n$ ")[1:] {
		lines := strings.Split(example, "\n")
		r.awaitOutput(lines[0], lines[1:]...)
	}
}

func (r *reader) awaitOutput(command string, want ...string) {
	r.T.Helper()
	last := ""
	defer func() { r.T.Logf("n1$ %s\n%s", command, last) }()
	r.Await(command+" prints "+strings.Join(want, "\n"), func() bool {
		last = r.machines["n1"].Run("", "sh", "-c", command).Out
		got := countsAndAges.ReplaceAllString(last, "")
		return !slices.ContainsFunc(want, func(line string) bool { return !strings.Contains(got, countsAndAges.ReplaceAllString(line, "")) })
	})
}
