package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// cluster is the nodes on this machine.
type cluster struct {
	nodes []*node
	hub   *hub // nil if the only node uses the machine's network
}

// startHere runs the nodes on this machine. Isolated ones have a network namespace each.
func (d *demo) startHere(ctx context.Context, isolated bool) error {
	c := &cluster{}
	for i := range d.nodes {
		c.nodes = append(c.nodes, d.dirs.node(i))
	}
	if err := errors.Join(serveSocket(d.dirs.api(), c.routeAPI), serveSocket(d.dirs.control(), func(user net.Conn) { c.serveCommand(ctx, user) })); err != nil {
		return err
	}
	port := d.port
	if isolated {
		var err error
		if c.hub, err = newHub(d.dirs, c.nodes); err != nil {
			return fmt.Errorf("connect the nodes: %w", err)
		}
		if err := d.servePort(c.routeHello); err != nil {
			return err
		}
		port = helloPort
	}
	mirror := filepath.Join(d.dirs.Run, "kiosk")
	fillMirror := func() error { return d.followKiosk(ctx, func(f files) error { return f.withPort(port).write(mirror) }) }
	switch {
	case d.nodes > 1:
		// The manifests come last, or the first node would get all tasks.
		if err := c.startNodes(ctx, d, mirror); err != nil {
			return err
		}
		return fillMirror()
	case port != helloPort:
		if err := fillMirror(); err != nil {
			return err
		}
		return c.startNodes(ctx, d, mirror)
	}
	return c.startNodes(ctx, d, kioskDir)
}

func (c *cluster) startNodes(ctx context.Context, d *demo, manifests string) error {
	// The image is there before the manifests are applied, so that no registry is asked for it.
	images := filepath.Join(d.dirs.Data, "images")
	image, err := os.ReadFile(helloImage)
	if err == nil {
		err = files{"hello.tar": {Content: image, Changed: time.Now().Add(-time.Minute)}}.write(images)
	}
	if err != nil {
		return err
	}
	for i, n := range c.nodes {
		step("starting " + n.name)
		flags := []string{"--node-name", n.name, "--images", images}
		role := "worker"
		if len(c.nodes) > 1 && i < managers(len(c.nodes)) {
			role, flags = "manager", append(flags, "--listen", n.address+":7070")
		}
		if i == 0 {
			flags = append(flags, "--manifests", manifests)
		} else if err := c.join(ctx, n, role, flags); err != nil {
			return fmt.Errorf("%s cannot join: %w", n.name, err)
		}
		if err := n.start(ctx, d, flags); err != nil {
			return err
		}
		if err := await(ctx, startTimeout, func() error { return c.checkReady(n) }); err != nil {
			return fmt.Errorf("%s is not ready: %w", n.name, err)
		}
	}
	return nil
}

// join tries again, because the first node may still be busy with its own start.
func (c *cluster) join(ctx context.Context, n *node, role string, flags []string) error {
	var token string
	return await(ctx, startTimeout, func() (err error) {
		if token == "" {
			if token, err = warrenctl(ctx, "token", "create", "--role", role); err != nil {
				return err
			}
		}
		cmd := n.warren(ctx, slices.Concat([]string{"join", c.nodes[0].address + ":7070", "--no-run"}, flags)...)
		cmd.Env = append(cmd.Env, "WARREN_TOKEN="+token)
		return n.inside(func() error {
			out, err := cmd.CombinedOutput()
			if err != nil {
				return fmt.Errorf("%w: %s", err, bytes.TrimSpace(out))
			}
			return nil
		})
	})
}

// managers returns how many of the nodes are managers. Two would be no safer than one.
func managers(nodes int) int {
	if nodes < 3 {
		return 1
	}
	return 3
}

// checkReady uses the JSON route, because a start of warrenctl takes seconds on an emulated processor.
func (c *cluster) checkReady(n *node) error {
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", c.nodes[0].socket()) }
	client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	r, err := client.Get("http://warren/v1/nodes/" + n.name)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	var answer struct{ Status struct{ State string } }
	if err := json.NewDecoder(r.Body).Decode(&answer); err != nil || answer.Status.State != "Ready" {
		return fmt.Errorf("the API answers %s, with the state %q", r.Status, answer.Status.State)
	}
	return nil
}

func (c *cluster) routeAPI(user net.Conn) {
	route(user, c.nodes[:managers(len(c.nodes))], func(n *node) (net.Conn, error) { return net.Dial("unix", n.socket()) })
}

func (c *cluster) routeHello(user net.Conn) {
	route(user, c.nodes, func(n *node) (net.Conn, error) { return n.dial(helloAddress) })
}

// route connects a user to the first of the nodes that answers. Those that are cut off come last. A cut ends the connection, so that
// the page and watches move on to the nodes that have the news.
func route(user net.Conn, nodes []*node, dial func(*node) (net.Conn, error)) {
	for _, cut := range []bool{false, true} {
		for _, n := range nodes {
			connected := n.cable.connected()
			if isCut := connected.Err() != nil; isCut != cut {
				continue
			}
			if server, err := dial(n); err == nil {
				if !cut {
					defer context.AfterFunc(connected, func() { user.Close(); server.Close() })()
				}
				splice(user, server)
				return
			}
		}
	}
}
