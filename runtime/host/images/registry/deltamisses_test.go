package registry

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// checkEvent checks that there is one event, which has the size of the layer and a text.
func (s *deltaSite) checkEvent(reason, text string) {
	s.Helper()
	if len(s.events) != 1 {
		s.Fatalf("the events are %+v, want one with %q", s.events, text)
	}
	e := s.events[0]
	if e.Reason != reason || !strings.Contains(e.Message, "downloaded a layer of 400") || !strings.Contains(e.Message, text) {
		s.Errorf("the event is %+v, want %s with %q", e, reason, text)
	}
}

// fail has the first requests whose path ends in something answered by a handler.
func (s *deltaSite) fail(suffix string, times int64, answer http.HandlerFunc) {
	var count atomic.Int64
	s.intercept.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
		fails := strings.HasSuffix(r.URL.Path, suffix) && count.Add(1) <= times
		if fails {
			answer(w, r)
		}
		return fails
	}))
}

const always = 1 << 30

func answerWith(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

func resetConnection(w http.ResponseWriter, _ *http.Request) {
	if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
		_ = c.(*net.TCPConn).SetLinger(0)
		_ = c.Close()
	}
}

func TestWholeLayerIsExplained(t *testing.T) {
	type published struct {
		ocispec.Manifest
		tag, delta string
	}
	for name, c := range map[string]struct {
		prepare      func(*deltaSite, published)
		reason, text string
		isWarning    bool
	}{
		"none published": {
			prepare: func(s *deltaSite, p published) { s.fail(p.tag, always, answerWith(http.StatusNotFound)) },
			reason:  "DeltaNotPublished", text: "no deltas are published for it; run warrenctl image delta 127.0.0.1:",
		},
		"none from this version": {
			prepare: func(s *deltaSite, _ published) { s.check(s.content.Delete(s.Context(), digest.FromBytes(layerOf(1)))) },
			reason:  "DeltaNoBase", text: "/shop/app:1; name that with --from",
		},
		"not worth it": {
			prepare: func(s *deltaSite, p published) {
				v, err := s.pusher.readVersion(s.Context(), s.pusher.repository+":1", nil)
				s.check(err)
				data := toJSON(ocispec.Manifest{Config: ocispec.Descriptor{Digest: v.Variants[0].Config}})
				saved := describe(ocispec.MediaTypeImageManifest, data)
				s.check(content.WriteBlob(s.Context(), s.content, "manifest", bytes.NewReader(data), saved))
				s.node.Local.Images = named{image: images.Image{Name: s.pusher.repository + ":1", Target: saved}}
				p.Layers = nil
				s.push(p.tag, p.MediaType, toJSON(p.Manifest))
			},
			reason: "DeltaNoSaving", text: "a delta would save too little",
		},
		"a damaged base": {
			prepare: func(s *deltaSite, p published) {
				p.Layers[0].Annotations[annotationBase] = p.delta
				s.push(p.tag, p.MediaType, toJSON(p.Manifest))
				from, err := s.pusher.fetcher.Fetch(s.Context(), p.Layers[0])
				s.check(err)
				defer from.Close()
				s.check(content.WriteBlob(s.Context(), s.content, "base", from, p.Layers[0]))
			},
			reason: host.ReasonDeltaInvalid, text: "its delta has failed: invalid delta", isWarning: true,
		},
		"a damaged index": {
			prepare: func(s *deltaSite, p published) { s.push(p.tag, p.MediaType, []byte(`{"layers": 1}`)) },
			reason:  host.ReasonDeltaInvalid, text: "publish the deltas again", isWarning: true,
		},
		"a refused index": {
			prepare: func(s *deltaSite, p published) { s.fail(p.tag, always, answerWith(http.StatusForbidden)) },
			reason:  "DeltaRefused", text: "refuses its deltas: 403 Forbidden", isWarning: true,
		},
		"a deleted delta": {
			prepare: func(s *deltaSite, p published) { s.fail(p.delta, always, answerWith(http.StatusNotFound)) },
			reason:  "DeltaRefused", text: "one is missing", isWarning: true,
		},
		"an index that never comes": {
			prepare: func(s *deltaSite, p published) {
				s.node.patience = time.Second
				s.fail(p.tag, always, resetConnection)
			},
			reason: "DeltaFailed", text: "could not be fetched", isWarning: true,
		},
		"a delta that never comes": {
			prepare: func(s *deltaSite, p published) {
				s.node.patience = time.Second
				s.fail(p.delta, always, answerWith(http.StatusBadGateway))
			},
			reason: "DeltaFailed", text: "could not be fetched or stored: 502 Bad Gateway", isWarning: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newDeltaSite(t)
			index, tag := s.publishSecond()
			c.prepare(s, published{index, tag, index.Layers[0].Digest.String()})
			s.pullSecond()
			s.checkEvent(c.reason, c.text)
			if s.events[0].Warning != c.isWarning {
				t.Errorf("the event is %+v", s.events[0])
			}
		})
	}
}

func TestFirstVersionAndFailedPullsReportNothing(t *testing.T) {
	s := newDeltaSite(t)
	s.pushImage("2", 2)
	s.pushImage("3", 3)
	s.count.Set(registrytest.Rules{Lose: map[string]int64{digest.FromBytes(layerOf(3)).String(): 1000}})
	if _, err := s.pull(t.Context(), 3); err == nil {
		t.Fatal("the pull has succeeded without its layer")
	}
	s.node.Local.Images = named{image: images.Image{Name: "other.example/app:1"}}
	s.pullSecond()
	if len(s.events) > 0 {
		t.Errorf("the events are %+v", s.events)
	}
}

func TestPassingErrorKeepsTheDelta(t *testing.T) {
	for name, answer := range map[string]http.HandlerFunc{
		"503":   answerWith(http.StatusServiceUnavailable),
		"429":   answerWith(http.StatusTooManyRequests),
		"401":   answerWith(http.StatusUnauthorized),
		"408":   answerWith(http.StatusRequestTimeout),
		"reset": resetConnection,
	} {
		for _, part := range []string{"tag", "index", "delta"} {
			t.Run(name+" for the "+part, func(t *testing.T) {
				t.Parallel()
				s := newDeltaSite(t)
				index, tag := s.publishSecond()
				_, list, err := s.pusher.resolver().Resolve(t.Context(), s.pusher.repository+":"+tag)
				s.check(err)
				suffixes := map[string]string{"tag": tag, "index": list.Digest.String(), "delta": index.Layers[0].Digest.String()}
				// containerd repeats a request by itself, but at once.
				var since atomic.Pointer[time.Time]
				s.fail(suffixes[part], always, func(w http.ResponseWriter, r *http.Request) {
					since.CompareAndSwap(nil, new(time.Now()))
					if time.Since(*since.Load()) < time.Second {
						answer(w, r)
					} else {
						s.count.ServeHTTP(w, r)
					}
				})
				if _, sent := s.pullSecond(); sent != 0 || len(s.events) > 0 || since.Load() == nil {
					t.Errorf("the registry sent %d bytes of the layer, and the events are %+v", sent, s.events)
				}
			})
		}
	}
}

func TestSilenceKeepsTheDelta(t *testing.T) {
	s := newDeltaSite(t)
	index, _ := s.publishSecond()
	s.node.stall = 500 * time.Millisecond
	s.fail(index.Layers[0].Digest.String(), 1, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	if _, sent := s.pullSecond(); sent != 0 || len(s.events) > 0 {
		t.Errorf("the registry sent %d bytes of the layer, and the events are %+v", sent, s.events)
	}
}

func TestExpiredTokenKeepsTheDelta(t *testing.T) {
	s := newDeltaSite(t)
	index, _ := s.publishSecond()
	var issued atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := r.Header.Get("Authorization")
		isExpired := token == "Bearer 1" && strings.HasSuffix(r.URL.Path, index.Layers[0].Digest.String())
		switch {
		case r.URL.Path == "/token":
			fmt.Fprintf(w, `{"token": "%d"}`, issued.Add(1))
		case token == "" || isExpired:
			w.Header().Set("WWW-Authenticate", fmt.Sprintf(`Bearer realm="http://%s/token",service="test"`, r.Host))
			w.WriteHeader(http.StatusUnauthorized)
		default:
			s.count.ServeHTTP(w, r)
		}
	}))
	defer server.Close()
	s.pusher.repository = strings.TrimPrefix(server.URL, "http://") + "/shop/app"
	s.node.Local.Images = named{image: images.Image{Name: s.pusher.repository + ":1"}}
	if _, sent := s.pullSecond(); sent != 0 || issued.Load() < 2 {
		t.Errorf("the registry sent %d bytes of the layer, with %d tokens", sent, issued.Load())
	}
}

func TestDeltasAndOtherNodes(t *testing.T) {
	layer := digest.FromBytes(layerOf(2)).String()
	for name, c := range map[string]struct {
		isRemote, lacksLayer, hasDeltas bool
		event                           string
	}{
		"one at this site":         {},
		"one at this site fails":   {lacksLayer: true, hasDeltas: true},
		"one elsewhere":            {isRemote: true, event: "it came from a node at another site"},
		"one elsewhere, and delta": {isRemote: true, hasDeltas: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDeltaSite(t)
			_, tag := s.publishSecond()
			peer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if c.lacksLayer && strings.HasSuffix(r.URL.Path, layer) {
					w.WriteHeader(http.StatusNotFound)
					return
				}
				s.count.ServeHTTP(w, r)
			}))
			defer peer.Close()
			s.node.config.Peers = func(context.Context, string) []Peer {
				route := host.ImagePeer{Address: peer.Listener.Addr().String(), Rank: host.PeerOrdinary, Remote: c.isRemote}
				return []Peer{{ImagePeer: route, Client: peer.Client()}}
			}
			s.intercept.Store(new(func(w http.ResponseWriter, r *http.Request) bool { // so that the node asks the other one
				isHidden := strings.HasSuffix(r.URL.Path, "/manifests/2") || !c.hasDeltas && strings.HasSuffix(r.URL.Path, tag)
				if isHidden {
					w.WriteHeader(http.StatusNotFound)
				}
				return isHidden
			}))
			if _, sent := s.pullSecond(); (sent == 0) != c.hasDeltas {
				t.Errorf("%d bytes of the layer were sent", sent)
			}
			if c.event != "" {
				s.checkEvent("DeltaNoRegistry", c.event)
			} else if len(s.events) > 0 {
				t.Errorf("the events are %+v", s.events)
			}
		})
	}
}
