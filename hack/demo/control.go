package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// controlSocket is beside the socket of the API. It takes a line with a verb and a name, and answers with an error or an empty line.
const controlSocket = "demo.sock"

var errUsage = errors.New("usage: bin/demo cut NODE, bin/demo return NODE, or bin/demo kill NODE|TASK, while make run is running")

// sendCommand finds the demo as warrenctl does.
func sendCommand(args []string) error {
	if len(args) != 2 || !slices.Contains([]string{"cut", "return", "kill"}, args[0]) {
		return errUsage
	}
	api := strings.TrimPrefix(cmp.Or(os.Getenv("WARREN_SERVER"), defaultSocket), "unix://")
	target, _ := os.Readlink(api)
	c, err := net.Dial("unix", filepath.Join(filepath.Dir(cmp.Or(target, api)), controlSocket))
	if err != nil {
		return fmt.Errorf("no demo answers at %s; try: make run, and then the line with export that it prints", api)
	}
	defer c.Close()
	fmt.Fprintln(c, args[0], args[1])
	answer, err := bufio.NewReader(c).ReadString('\n')
	if err != nil {
		return fmt.Errorf("the demo has not answered: %w", err)
	}
	if answer != "\n" {
		return errors.New(strings.TrimSpace(answer))
	}
	return nil
}

func (c *cluster) serveCommand(ctx context.Context, user net.Conn) {
	line, _ := bufio.NewReader(user).ReadString('\n')
	verb, name, _ := strings.Cut(strings.TrimSpace(line), " ")
	if err := c.do(ctx, verb, name); err != nil {
		fmt.Fprint(user, err)
	}
	fmt.Fprintln(user)
}

func (c *cluster) do(ctx context.Context, verb, name string) error {
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.name == name })
	switch {
	case verb == "kill" && i < 0:
		return killTask(ctx, name)
	case verb == "kill":
		if p := c.nodes[i].process.Load(); p == nil || p.Kill() != nil {
			return fmt.Errorf("%s is not running", name)
		}
		return nil
	case len(c.nodes) == 1:
		return errors.New("a single node has no cable to others; try: make run NODES=3")
	case i < 0:
		return fmt.Errorf("there is no node %q; the demo has node1 to node%d", name, len(c.nodes))
	}
	return c.hub.connect(c.nodes[i], verb == "return")
}

func killTask(ctx context.Context, name string) error {
	out, err := warrenctl(ctx, "get", "task/"+name, "-o", "jsonpath={.status.pid}")
	pid, _ := strconv.Atoi(out)
	// A node that is cut off cannot report that the process has ended, and its number may be another one's by now.
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil || !strings.Contains(string(groups), "/"+name) {
		return fmt.Errorf("%q is neither a node nor a running task; try: bin/warrenctl get nodes,tasks", name)
	}
	return syscall.Kill(pid, syscall.SIGKILL)
}
