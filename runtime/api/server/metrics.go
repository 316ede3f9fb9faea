package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// Scraper is another node, which sends its metrics or those of one of its tasks.
type Scraper interface {
	Scrape(context.Context, *rpc.ScrapeRequest, func(*rpc.ScrapeResponse) error) error
}

// metricsServer lets Prometheus discover and scrape all nodes and tasks through one manager.
type metricsServer struct {
	rpc.UnsafeMetricsServer
	*Server
	memory pageMemory
	// lastTask has the name of the last task of each scrapeSlot, so that a scrape need not list all tasks.
	lastTask sync.Map
}

func (s *metricsServer) addRoutes(mux *http.ServeMux) {
	route(mux, "/metrics/targets", s.targets)
	route(mux, "/metrics/nodes/{name}", s.servePage(s.findNode))
	route(mux, "/metrics/services/{name}/{slot}", s.servePage(s.findSlot))
}

// targets answers HTTP service discovery. Targets have the address that the caller has used, which may be that of a
// forwarded port. What is down stays in the list, so that Prometheus reports it.
func (s *metricsServer) targets(w http.ResponseWriter, r *http.Request) error {
	if err := onlyParams(r, nil); err != nil {
		return err
	}
	kinds := []string{v1.ServiceKind.Name, v1.TaskKind.Name}
	if access.CallerOf(r.Context()).CheckRoute("/metrics/nodes/{name}") == nil {
		kinds = append(kinds, v1.NodeKind.Name)
	}
	all, err := s.listKinds(r.Context(), kinds...)
	if err != nil {
		return err
	}
	groups, asks := []targetGroup{}, map[string]bool{}
	for _, n := range objectsOf[*v1.Node](all) {
		groups = append(groups, nodeGroup(r.Host, n))
	}
	for _, service := range objectsOf[*v1.Service](all) {
		asks[service.Metadata.Name] = asksForScrapes(service) && access.CallerOf(r.Context()).CheckMetrics(service) == nil
	}
	current := currentTasks(objectsOf[*v1.Task](all))
	byName := func(a, b *v1.Task) int { return strings.Compare(a.Metadata.Name, b.Metadata.Name) }
	s.lastTask.Clear()
	for _, t := range slices.SortedFunc(maps.Values(current), byName) {
		if asks[t.Spec.Service] {
			groups = append(groups, taskGroup(r.Host, t))
			s.lastTask.Store(slotOf(t), t.Metadata.Name)
		}
	}
	writeJSON(w, http.StatusOK, groups)
	return nil
}

// view reads past the view of a caller who is not limited to projects: every such role sees nodes, services and tasks.
func (s *metricsServer) view(ctx context.Context) (store.Store, error) {
	if access.CallerOf(ctx).Role.IsLimited() {
		return s.access.View(ctx)
	}
	return s.config.Store, nil
}

func (s *metricsServer) listKinds(ctx context.Context, kinds ...string) ([]meta.Object, error) {
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	raw, _, err := store.ListRaw(ctx, view, kinds...)
	all := make([]meta.Object, len(raw))
	for i := 0; i < len(raw) && err == nil; i++ {
		all[i], err = s.config.Kinds.Decode(raw[i].JSON)
	}
	return all, err
}

func objectsOf[T meta.Object](all []meta.Object) (some []T) {
	for _, o := range all {
		if o, ok := o.(T); ok {
			some = append(some, o)
		}
	}
	return some
}

// targetFinder returns the node that has the metrics for an HTTP request, and what to ask of it.
type targetFinder func(*http.Request) (node string, _ *rpc.ScrapeRequest, _ error)

func (s *metricsServer) findNode(r *http.Request) (string, *rpc.ScrapeRequest, error) {
	return r.PathValue("name"), &rpc.ScrapeRequest{}, nil
}

func (s *metricsServer) findSlot(r *http.Request) (string, *rpc.ScrapeRequest, error) {
	slot := scrapeSlot{Service: r.PathValue("name"), Name: r.PathValue("slot")}
	view, err := s.view(r.Context())
	if err != nil {
		return "", nil, err
	}
	o, err := view.Get(r.Context(), meta.Key{Kind: v1.ServiceKind.Name, Name: slot.Service})
	if err != nil {
		return "", nil, err
	}
	if err := access.CallerOf(r.Context()).CheckMetrics(o); err != nil {
		return "", nil, err
	}
	q, err := scrapeRequest(o.(*v1.Service))
	if err != nil {
		return "", nil, err
	}
	t, err := s.taskOf(r.Context(), slot)
	if err != nil {
		return "", nil, err
	}
	// A task of a deleted service with the same name has not asked to be scraped.
	if t.Status.Phase != v1.TaskRunning || t.Metadata.Owner.UID != o.Meta().UID {
		return "", nil, store.Unavailablef("task %s is not running\ntry: warrenctl why service/%s", t.Metadata.Name, slot.Service)
	}
	q.Task = t.Metadata.Name
	return t.Spec.Node, q, nil
}

func (s *metricsServer) taskOf(ctx context.Context, slot scrapeSlot) (*v1.Task, error) {
	if name, ok := s.lastTask.Load(slot); ok {
		key := meta.Key{Kind: v1.TaskKind.Name, Name: name.(string)}
		o, _ := s.config.Store.Get(ctx, key) // the list reports errors
		if t, ok := o.(*v1.Task); ok && servesMetrics(t) && slotOf(t) == slot {
			return t, nil
		}
	}
	all, err := s.listKinds(ctx, v1.TaskKind.Name)
	if err != nil {
		return nil, err
	}
	t := currentTasks(objectsOf[*v1.Task](all))[slot]
	if t == nil {
		return nil, fmt.Errorf("slot %.80q of service/%s: %w", slot.Name, slot.Service, store.ErrNotFound)
	}
	s.lastTask.Store(slot, t.Metadata.Name)
	return t, nil
}

func (s *metricsServer) servePage(find targetFinder) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		if err := onlyParams(r, nil); err != nil {
			return err
		}
		node, q, err := find(r)
		if err != nil {
			return err
		}
		page := s.memory.NewPage()
		defer page.Release()
		if err := s.fetch(r.Context(), node, q, page); err != nil {
			return s.explainFailure(r.Context(), node, err)
		}
		return page.Serve(w, r)
	}
}

// explainFailure says why a node has sent no metrics. A scrape of a node reads the store only for this, since metrics
// matter most when the store is in trouble.
func (s *metricsServer) explainFailure(ctx context.Context, node string, cause error) error {
	_, err := s.config.Store.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: node})
	if errors.Is(err, store.ErrNotFound) {
		return fmt.Errorf("node %.80q: %w\ntry: warrenctl get nodes", node, store.ErrNotFound)
	}
	if strings.HasPrefix(cause.Error(), "node "+node+" ") {
		return cause
	}
	return fmt.Errorf("node %s: %w", node, cause)
}

// fetch fills a page from a node, "" for this one.
func (s *metricsServer) fetch(ctx context.Context, node string, q *rpc.ScrapeRequest, page *metricsPage) error {
	ctx, done := s.life.with(ctx)
	defer done()
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()
	if s.config.Metrics == nil || s.config.Scrapers == nil {
		return notServed("metrics")
	}
	other, isLocal, err := s.config.Scrapers(node)
	switch {
	case err != nil:
		return err
	case !isLocal:
		return other.Scrape(ctx, q, func(m *rpc.ScrapeResponse) error {
			page.OpenMetrics = m.GetOpenMetrics()
			_, err := page.Write(m.GetData())
			return err
		})
	case q.GetTask() == "":
		return page.FromHandler(ctx, s.config.Metrics)
	case s.machines.Hosts == nil:
		return notServed("tasks")
	}
	h, err := s.machines.OfNode(ctx, "")
	if err != nil {
		return err
	}
	return page.FromTask(ctx, h.DialTask, q)
}

// Scrape implements the API.
func (s *metricsServer) Scrape(q *rpc.ScrapeRequest, out grpc.ServerStreamingServer[rpc.ScrapeResponse]) error {
	page := s.memory.NewPage()
	defer page.Release()
	if err := s.fetch(out.Context(), "", q, page); err != nil {
		return err
	}
	_, err := sendChunks(page.Bytes(), rpc.StreamChunk, func(b []byte) error {
		return out.Send(&rpc.ScrapeResponse{Data: b, OpenMetrics: page.OpenMetrics})
	})
	return err
}
