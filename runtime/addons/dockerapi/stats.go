package dockerapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
)

const (
	// sampleInterval is Docker's. Its client shows no numbers after two seconds without a sample.
	sampleInterval = time.Second
	sampleTimeout  = 5 * time.Second
	// samplesPerLookup is how often a stream checks that its task is still there, and still the caller's.
	samplesPerLookup = 10
)

// sampler asks each node for its usage at most once per interval, however many requests there are.
type sampler struct {
	read  func(ctx context.Context, node string) (host.Usage, error)
	nodes sync.Map // of *nodeSampler, by name
}

type nodeSampler struct {
	mu   sync.Mutex // held while the node is asked
	last sample
}

type sample struct {
	host.Usage
	tasks   map[string]host.Counters
	err     error
	expires time.Time
}

func (s *sampler) current(ctx context.Context, node string) sample {
	entry, _ := s.nodes.LoadOrStore(node, &nodeSampler{})
	n := entry.(*nodeSampler)
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Now().Before(n.last.expires) {
		return n.last
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sampleTimeout) // others wait for the same answer
	defer cancel()
	usage, err := s.read(ctx, node)
	n.last = sample{usage, map[string]host.Counters{}, err, time.Now().Add(sampleInterval)}
	for _, t := range usage.Tasks {
		n.last.tasks[t.Name] = t.Counters
	}
	return n.last
}

func (a *API) stats(w *response, req *http.Request) error {
	ctx := req.Context()
	r, err := a.find(ctx, req.PathValue("ref"))
	if err != nil {
		return err
	}
	isStream := req.FormValue("stream") == "" || flag(req, "stream")
	var previous container.StatsResponse
	for n := 1; ; n++ {
		s := sample{expires: time.Now().Add(sampleInterval)}
		if r.node != "" && r.state != container.StateExited {
			s = a.sampler.current(ctx, r.node)
		}
		if s.err != nil && !w.hasBegun { // a stream outlasts a link that is down for a while
			return s.err
		}
		out := r.statsOf(s)
		out.PreRead, out.PreCPUStats = previous.Read, previous.CPUStats
		if hasRate := n > 1 || out.Read.IsZero(); !isStream && (hasRate || flag(req, "one-shot")) {
			return writeJSON(w, out)
		}
		if isStream && s.err == nil {
			if err := cmp.Or(writeJSON(w, out), w.flush()); err != nil {
				return err
			}
		}
		previous = out
		if !delay.Sleep(ctx, time.Until(s.expires)) {
			return ctx.Err()
		}
		if n%samplesPerLookup == 0 {
			if r, err = a.find(ctx, r.id); errors.As(err, new(notFound)) {
				return nil
			} else if err != nil {
				return err
			}
		}
	}
}

// statsOf returns the numbers of a container, which are all zero unless it runs.
func (r replica) statsOf(s sample) container.StatsResponse {
	out := container.StatsResponse{ID: r.id, Name: "/" + r.containerName, OSType: "linux"}
	c, runs := s.tasks[r.name]
	if !runs {
		return out
	}
	out.Read, out.PidsStats.Current = s.Time.UTC(), uint64(c.Pids)
	// Clients divide by the growth of the time that all cores have had, so it may count from any fixed moment.
	out.CPUStats = container.CPUStats{CPUUsage: container.CPUUsage{TotalUsage: uint64(c.CPU)}, OnlineCPUs: uint32(s.Cores),
		SystemUsage: uint64(s.Time.Sub(r.created).Abs()) * uint64(s.Cores)}
	// Clients subtract inactive_file, which the node has done already.
	out.MemoryStats = container.MemoryStats{Usage: uint64(c.Memory), Limit: uint64(cmp.Or(c.MemoryLimit, s.Total.MemoryLimit)),
		Stats: map[string]uint64{"inactive_file": 0}}
	out.Networks = map[string]container.NetworkStats{"eth0": {RxBytes: uint64(c.Received), TxBytes: uint64(c.Sent)}}
	out.BlkioStats.IoServiceBytesRecursive = []container.BlkioStatEntry{{Op: "read", Value: uint64(c.Read)}, {Op: "write", Value: uint64(c.Wrote)}}
	return out
}
