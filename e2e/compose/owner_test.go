//go:build e2e

package compose

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

func TestOwnersRules(t *testing.T) { runPrograms(t, programs{"owner": owner}) }

// owner runs a project on a machine with a strict firewall and a port forward, behind a captive portal.
func owner(s *site) {
	s.must("iptables", "-P", "FORWARD", "DROP")
	if s.Name == "warren" { // as if Docker were installed, too
		s.must("sh", "-ec", "iptables -N DOCKER-USER; iptables -I FORWARD -j DOCKER-USER")
	}
	s.serveCamera()
	s.deploy() // its wait would fail for a port that is forwarded
	removeForward := s.addRule("-I", "PREROUTING -t nat -p tcp --dport 8003 -j DNAT --to $MACHINE:554")
	s.expectAtPort(8000, "db")
	s.expectAtPort(8003, "camera")
	removeForward()
	s.expectAtPort(8003, "db")

	namesBehindPortal(s)
	ownersBans(s)
}

func namesBehindPortal(s *site) {
	who := func(name string) string {
		return fmt.Sprintf("getent ahostsv4 %[1]s | grep -q 192.0.2.99 && echo portal || socat -u TCP4:%[1]s:81 -", name)
	}
	s.expect("app", who("www.example.test"), "portal")
	s.expect("app", who("db.example.test"), "db")
	s.expect("app", who("db.owner_default"), "db")
	for _, name := range []string{"tasks.db", "db.owner"} { // Docker Compose does not have these names
		s.expect("app", who(name), map[string]string{"docker": "portal", "warren": "db"}[s.Name])
	}
}

func ownersBans(s *site) {
	const toPLC = "socat -u /dev/null TCP:$OUTSIDE:80,connect-timeout=1 2>/dev/null && echo open || echo closed"
	s.expect("app", toPLC, "open")
	allowPLC := s.addRule("-I", "DOCKER-USER -d $OUTSIDE -p tcp --dport 80 -j DROP")
	allowPC := s.addRule("-I", "DOCKER-USER -s $OUTSIDE -p tcp --dport 81 -j DROP")
	s.expect("app", toPLC, "closed")
	s.expectAtPort(8000, "")
	allowPLC()
	allowPC()

	// Docker's own accept rules stay ahead of this one.
	defer s.addRule("-A", "FORWARD -d $OUTSIDE -p tcp --dport 80 -j DROP")()
	s.expect("app", toPLC, map[string]string{"docker": "open", "warren": "closed"}[s.Name])
}

// addRule adds a rule of iptables with -I or -A.
func (s *site) addRule(command, rule string) (remove func()) {
	s.must("sh", "-c", s.variables()+"iptables "+command+" "+rule)
	return func() { s.must("sh", "-c", s.variables()+"iptables -D "+rule) }
}

// serveCamera answers at port 554 of the machine.
func (s *site) serveCamera() {
	l := s.Listen(":554")
	s.T.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			fmt.Fprint(c, "camera")
			c.Close()
		}
	}()
}

// expectAtPort waits until the LAN gets a greeting at a port of the machine, or no connection if want is empty.
func (s *site) expectAtPort(port int, want string) {
	s.T.Helper()
	s.Await(fmt.Sprintf("port %d answers %q", port, want), func() bool {
		ctx, cancel := context.WithTimeout(s.T.Context(), time.Second)
		defer cancel()
		c, err := s.outside.Dial(ctx, "tcp", fmt.Sprint(s.Address.Addr(), ":", port))
		if err != nil {
			return want == ""
		}
		defer c.Close()
		got, _ := io.ReadAll(c) // a failure shows in the text
		return want != "" && strings.TrimSpace(string(got)) == want
	})
}
