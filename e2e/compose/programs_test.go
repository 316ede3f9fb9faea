//go:build e2e

package compose

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

func TestPrograms(t *testing.T) {
	runPrograms(t, programs{
		"rabbitmq": rabbitMQ, "cups": cups, "till": till, "mosquitto": mosquitto, "certbot": certbot,
		"modbus": modbus, "dds": dds, "bacnet": bacnet, "serial": serial, "display": display, "sudo": sudo,
		"sentinel": sentinel, "dnsmasq": dnsmasq, "vpn": vpn, "lan": lan, "plant": plant,
	})
}

// programs has what to do with projects of testdata/programs, by their names.
type programs map[string]func(*site)

// runPrograms runs the projects one after the other. They share a machine, since the image is large.
func runPrograms(machine *testing.T, all programs) {
	image := build(machine, "../../hack/gateway-image", "gateway.tar")
	s := newSite(machine, chosenEngine())
	s.install(image, "--device", "net-tun=/dev/net/tun", "--device", "ptmx=/dev/ptmx")
	for _, name := range slices.Sorted(maps.Keys(all)) {
		machine.Run(name, func(t *testing.T) {
			s.T, s.outside.T = t, t
			defer func() { s.T, s.outside.T = machine, machine }()
			s.unpack("programs/" + name)
			defer s.remove()
			all[name](s)
		})
	}
}

// remove takes the project down, and waits for its end.
func (s *site) remove() {
	if s.T.Failed() {
		s.showLogs()
	}
	s.must(s.down...)
	s.Await("the tasks are gone", func() bool { return len(harness.Items[v1.Task](s, "tasks")) == 0 })
}

func (s *site) showLogs() {
	if s.Name == "docker" {
		s.T.Log(s.must("sh", "-c", "docker ps -aq | xargs -r -n 1 docker logs --tail 15"))
	}
	for _, t := range harness.Items[v1.Task](s, "tasks") {
		why := s.Try("why", "task/"+t.Metadata.Name).Out
		r := s.Try("logs", "--tail", "15", t.Metadata.Name)
		s.T.Log(why, r.Out, r.Stderr)
	}
}

// expect repeats a script in a service until it prints what is wanted.
func (s *site) expect(service, script, want string) {
	s.T.Helper()
	s.AwaitSeeing(fmt.Sprintf("version %d of %s: %s prints %q", s.version, service, script, want), func() (string, bool) {
		command := append(s.in(service, 1), "timeout", "20", "bash", "-c", s.variables()+script)
		r := s.Run("", command[0], command[1:]...) // a failure shows in what it prints
		got := strings.Join(strings.Fields(r.Text()), " ")
		return got, got == want
	})
}

// beforeAndAfterUpdate deploys two versions, and checks each.
func (s *site) beforeAndAfterUpdate(doesItsJob func()) {
	for range 2 {
		s.deploy()
		doesItsJob()
	}
}

func (s *site) reboot() {
	s.shutDown()
	s.powerCycle()
}

func rabbitMQ(s *site) {
	s.deploy()
	s.expect("broker", "amqp-declare-queue -d -q orders && amqp-publish -p -r orders -b tea", "orders")
	s.deploy()
	s.expect("broker", "amqp-get -q orders", "tea")
}

func cups(s *site) {
	prints := func(text string) {
		s.expect("cups", "echo "+text+" | lp -s -d receipts && echo queued", "queued")
		s.expect("printer", "cat /var/spool/cups/d* | tail -n 1", text)
	}
	s.deploy()
	s.expect("printer", "lpadmin -p paper -E -v file:/dev/null && echo added", "added")
	s.expect("cups", "lpadmin -p receipts -E -v ipp://printer/printers/paper && echo added", "added")
	prints("first")
	s.deploy()
	prints("updated")
	s.reboot()
	prints("rebooted")
}

func till(s *site) {
	const sales = "ls /dev/shm; redis-cli -h db incrby sales 0"
	s.deploy()
	s.expect("till", sales, "open 0")
	s.reboot()
	s.expect("till", sales, "open 1")
	s.remove()
	s.deploy()
	s.expect("till", sales, "open 2")
}

func mosquitto(s *site) {
	s.deploy()
	s.expect("sensor", "mosquitto_pub -h broker -t door -m open -r -q 1 && echo sent", "sent")
	s.deploy()
	s.expect("sensor", "mosquitto_sub -h $MACHINE -t door -C 1 -W 5", "open")
}

func certbot(s *site) {
	const read = "cat /etc/nginx/certs/live/cert.pem"
	s.deploy()
	s.expect("nginx", read, "first")
	s.expect("certbot", "cd /etc/letsencrypt && echo renewed >2.pem && ln -sf ../2.pem live/cert.pem && echo done", "done")
	s.expect("nginx", read, "renewed")
	s.deploy()
	s.expect("nginx", read, "renewed")
}

func modbus(s *site) {
	plc := s.startPLC()
	s.beforeAndAfterUpdate(func() {
		s.Await("the new poller reads", func() bool { return int(plc.lastRegister.Load()) == s.version })
	})
	if n := plc.refused.Load(); n > 0 {
		s.T.Errorf("the PLC has refused %d connections: two pollers ran at once", n)
	}
}

func dds(s *site) {
	s.beforeAndAfterUpdate(func() {
		s.expect("listener", "ddsperf -D 3 sub | grep -q 'total [1-9]' && echo received", "received")
	})
}

func bacnet(s *site) {
	const whoIs = `printf '\x81\x0b\x00\x08\x01\x00\x10\x08' |
		socat -t2 - UDP4-DATAGRAM:255.255.255.255:47808,broadcast`
	s.beforeAndAfterUpdate(func() {
		s.expect("workstation", whoIs+" >/tmp/answers; od -An -tu1 -j12 -N1 /tmp/answers", "7")
		for _, broadcast := range []string{"198.51.100.255", "255.255.255.255"} {
			s.Await("the LAN finds the device at "+broadcast, func() bool { return s.whoIs(broadcast) == 7 })
		}
	})
}

func serial(s *site) {
	s.beforeAndAfterUpdate(func() {
		s.weigh("250 g")
		s.expect("reader", "head -n 1 /tmp/weights", "250 g")
	})
}

// drawShared prints 1 if the X server has drawn an image from the client's shared memory.
const drawShared = "x11perf -repeat 1 -reps 1 -shmput10 | grep -c 'reps.*ShmPutImage'"

func display(s *site) {
	s.beforeAndAfterUpdate(func() { s.expect("panel", drawShared, "1") })
}

func sudo(s *site) {
	harness.Must(s.T, os.Chmod(filepath.Join(s.dir, "sudoers"), 0o644)) // as git leaves it
	s.deploy()
	s.expect("allowed", "sudo whoami", "root")
	want := map[string]string{"docker": "root", "warren": "no new privileges"}[s.Name]
	s.expect("default", "sudo whoami 2>&1 | grep -o -m 1 '^root$\\|no new privileges'", want)
}

func sentinel(s *site) {
	const ask = "redis-cli -p 26379 sentinel "
	s.deploy()
	s.expect("sentinel", "redis-cli -h first set key before", "OK")
	s.expect("sentinel", "redis-cli -h second get key", "before")
	s.expect("sentinel", ask+"failover shop", "OK")
	s.expect("sentinel", "redis-cli -h second set key after", "OK")
	s.expect("sentinel", "redis-cli -h first get key", "after")
	// Its next report from the new master is where Sentinel would find the old one under a second address.
	s.expect("sentinel", "redis-cli -h second monitor | grep -qi '\"info\"' && echo asked", "asked")
	s.expect("sentinel", ask+"replicas shop | grep -cx name", "1")
}

func dnsmasq(s *site) {
	works := func() {
		s.expectRecord(s.Address.Addr().String(), "plc.site", fmt.Sprint("192.0.2.", s.version))
		s.expect("app", "redis-cli -h db ping", "PONG")
	}
	s.beforeAndAfterUpdate(works)
	s.reboot()
	works()
}

func vpn(s *site) {
	s.beforeAndAfterUpdate(func() {
		s.expect("app", "busybox ip route get $OUTSIDE | grep -o tun0", "tun0")
		s.expect("app", "socat -u TCP:192.0.2.1:80,connect-timeout=3 -", "192.0.2.2")
		s.expect("app", "redis-cli -h db ping", "PONG")
	})
}

func lan(s *site) {
	const address, mac = "198.51.100.253", "02:00:00:00:00:53"
	s.beforeAndAfterUpdate(func() {
		s.expectRecord(address, "plc.site", fmt.Sprint("192.0.2.", s.version))
		if got := s.outside.must("ip", "neighbour", "show", address); !strings.Contains(got, mac) {
			s.T.Errorf("the LAN knows %q, want %s", got, mac)
		}
		s.expect("names", "redis-cli -h db ping", "PONG")
	})
}

func plant(s *site) {
	const tries = `tries() { for to; do socat -u /dev/null TCP:$to,connect-timeout=1 2>/dev/null && echo open || echo closed; done; }; tries `
	s.must("sh", "-c", "ip link add plant up type veth peer name switch && ip link set switch up")
	s.must("sysctl", "net.ipv4.conf.switch.arp_ignore=8") // it stands for a switch, not for a card of the machine
	s.deploy()
	s.expect("historian", tries+"camera:80 panel:80 $OUTSIDE:80 node:8087", "open open open open")
	s.expect("camera", "socat -u TCP:203.0.113.66:80 -", "203.0.113.65")
	s.expect("camera", tries+"panel:80 historian:80 $OUTSIDE:80 node:8087", "open open closed closed")
	s.expect("camera", "busybox ip route | grep default | cut -d' ' -f3", "203.0.113.1")
	const resolve = `resolve() { for name; do getent ahostsv4 $name | head -n 1 | cut -d' ' -f1; done; }; resolve `
	s.expect("camera", resolve+"camera panel historian", "203.0.113.65 203.0.113.66 203.0.113.67")
	s.expect("camera", resolve+"plc.site", "203.0.113.99")
	s.expect("historian", resolve+"camera", "203.0.113.65")
	s.expect("camera", "socat -u TCP:panel:80 -", "203.0.113.65")
	officeReaches := func(port int) bool {
		return s.outside.Run("", "timeout", "2", "bash", "-c", fmt.Sprintf(": </dev/tcp/%s/%d", s.Address.Addr(), port)).OK()
	}
	s.Await("the office reaches the historian", func() bool { return officeReaches(8087) })
	if officeReaches(8086) {
		s.T.Error("the office reaches a device of the plant")
	}
}
