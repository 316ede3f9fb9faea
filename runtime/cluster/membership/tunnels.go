package membership

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/controllers/nodes"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store/durable"
)

// MachineID returns what this machine is called until it reboots. It is kept in the run directory, which nobody copies with a disk.
func MachineID(runDir string) (string, error) {
	path := filepath.Join(runDir, "machine")
	if data, err := os.ReadFile(path); err == nil && meta.CheckName(string(data)) == "" {
		return string(data), nil
	}
	id := strings.ToLower(rand.Text())
	return id, durable.Write(path, []byte(id))
}

// Tunnels are the connections on which the APIs of other nodes answer. Each node opens one to each manager. Two machines with copies of one disk
// both have one, and are told apart by their MachineID.
type Tunnels struct {
	started  time.Time
	mu       sync.Mutex
	nodes    map[string][]*machine
	onChange func(node string) // nil while this node does not lead
}

func newTunnels() Tunnels { return Tunnels{nodes: map[string][]*machine{}, started: time.Now()} }

// machine is one that says it is a node.
type machine struct {
	nodes.Machine
	apis     []*client.Store // the newest last
	answered bool            // while another machine said that it is the same node
}

const (
	// probeTimeout is how long a machine may take to answer when another one says that it is the same node. The connection of one that was
	// switched off stays open for a while.
	probeTimeout = 3 * time.Second
	// absence is how long one of several machines may be away, as during a restart of warren, before it counts as gone.
	absence = 15 * time.Second
)

// add adds a connection until remove is called.
func (t *Tunnels) add(node string, m nodes.Machine, api *client.Store) (remove func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.nodes[node]
	i := slices.IndexFunc(all, func(x *machine) bool { return x.ID == m.ID })
	if i < 0 {
		i, all = len(all), append(all, &machine{Machine: m})
		t.nodes[node] = all
	}
	x := all[i]
	x.apis = append(x.apis, api)
	if len(all) > 1 {
		for _, x := range all {
			go t.probe(node, x)
		}
	}
	return func() { t.remove(node, x, api) }
}

// probe finds out whether a machine is really there. It ends with the connections of the machine.
func (t *Tunnels) probe(node string, m *machine) {
	for {
		t.mu.Lock()
		if m.answered || len(m.apis) == 0 || len(t.nodes[node]) < 2 {
			t.mu.Unlock()
			return
		}
		api := m.apis[len(m.apis)-1]
		t.mu.Unlock()
		ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
		_, err := api.Info(ctx)
		if err != nil {
			<-ctx.Done() // not too often
		}
		if cancel(); err == nil {
			t.noteAnswer(node, m)
			return
		}
	}
}

// noteAnswer records the answer to a probe, unless the other machine has gone meanwhile, as the connection from before a reboot does. At
// the next reboot the mark would make a duplicate of the node, which is then kept out.
func (t *Tunnels) noteAnswer(node string, m *machine) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.nodes[node]) > 1 {
		m.answered = true
		t.changed(node)
	}
}

func (t *Tunnels) changed(node string) {
	if t.onChange != nil {
		go t.onChange(node)
	}
}

func (t *Tunnels) remove(node string, m *machine, api *client.Store) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m.apis = slices.DeleteFunc(m.apis, func(x *client.Store) bool { return x == api })
	switch {
	case len(m.apis) > 0:
	case len(t.duplicates(node)) > 1:
		time.AfterFunc(absence, func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.forget(node, m)
		})
	default:
		t.forget(node, m)
	}
}

func (t *Tunnels) forget(node string, m *machine) {
	if len(m.apis) > 0 { // it is back
		return
	}
	t.nodes[node] = slices.DeleteFunc(t.nodes[node], func(x *machine) bool { return x == m })
	if len(t.nodes[node]) == 1 {
		t.nodes[node][0].answered = false
	}
	t.changed(node)
}

// duplicates returns the machines that have answered while others said the same. The mutex is held.
func (t *Tunnels) duplicates(node string) (out []nodes.Machine) {
	for _, m := range t.nodes[node] {
		if m.answered {
			out = append(out, m.Machine)
		}
	}
	return out
}

// Machines returns the machines of a node if there are several. It is not certain before all have had time to connect.
func (t *Tunnels) Machines(node string) (all []nodes.Machine, certain bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.duplicates(node), time.Since(t.started) > absence
}

// OnChange sets a function that is called when the machines of a node change.
func (t *Tunnels) OnChange(f func(node string)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.onChange = f
}

// newest returns the newest connection to a node, or nil. id, if not "", is the machine that counts as the node.
func (t *Tunnels) newest(node, id string) *client.Store {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range slices.Backward(t.nodes[node]) {
		if len(m.apis) > 0 && (id == "" || id == m.ID) {
			return m.apis[len(m.apis)-1]
		}
	}
	return nil
}
