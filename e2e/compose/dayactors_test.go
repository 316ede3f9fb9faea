//go:build e2e

package compose

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"warren.io/warren/e2e/compose/internal/day"
	"warren.io/warren/e2e/harness"
)

// actors records each program that has started under an engine.
type actors struct {
	address string

	mu        sync.Mutex
	byProject map[string][]*actor // in the order of their starts
}

// actor is one process.
type actor struct {
	day.Report // its first one
	conn       net.Conn
	replies    chan day.Report
	ended      chan struct{}

	// An actor with orders of its own ends by itself. These are its errors and its files, once it has carried them out.
	errors []string
	files  map[string]string
}

func serveActors(n *harness.Node) *actors {
	l := n.Listen(n.Address.Addr().String() + ":0")
	all := &actors{address: l.Addr().String(), byProject: map[string][]*actor{}}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go all.serve(conn)
		}
	}()
	return all
}

func (all *actors) serve(conn net.Conn) {
	a, reports := &actor{conn: conn, replies: make(chan day.Report, 1), ended: make(chan struct{})}, json.NewDecoder(conn)
	if reports.Decode(&a.Report) != nil {
		conn.Close()
		return
	}
	go func() {
		defer close(a.ended)
		defer conn.Close()
		for {
			var r day.Report
			if reports.Decode(&r) != nil {
				return
			}
			a.replies <- r
		}
	}()
	for i, order := range a.Orders {
		if i == len(a.Orders)-1 { // which is exit
			a.files = a.ask(day.Look).Files
			break
		}
		a.errors = append(a.errors, a.ask(order).Error)
	}
	all.mu.Lock()
	all.byProject[a.Project] = append(all.byProject[a.Project], a)
	all.mu.Unlock()
	if a.isScript() {
		fmt.Fprintln(conn, a.Orders[len(a.Orders)-1])
	}
}

func (all *actors) of(project string) []*actor {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.Clone(all.byProject[project])
}

func (a *actor) isScript() bool { return len(a.Orders) > 0 }

func (a *actor) hasEnded() bool {
	select {
	case <-a.ended:
		return true
	default:
		return false
	}
}

// ask gives an order, and waits for the reply or the end of the process.
func (a *actor) ask(order string) day.Report {
	_ = a.conn.SetReadDeadline(time.Now().Add(harness.Timeout)) // these fail only if it has ended
	defer a.conn.SetReadDeadline(time.Time{})
	fmt.Fprintln(a.conn, order)
	select {
	case r := <-a.replies:
		return r
	case <-a.ended:
		return day.Report{Error: "it has ended"}
	}
}
