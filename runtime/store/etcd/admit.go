package etcd

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
)

// admit fails if the member at a URL must not take part.
func (p PeerConfig) admit(ctx context.Context, memberURL string) error {
	if p.Admit == nil {
		return nil
	}
	return p.Admit(ctx, strings.TrimPrefix(memberURL, "https://"))
}

// admitCallees keeps a transport from calling such members. Proxy is its only hook that sees each request.
func (p PeerConfig) admitCallees(t *http.Transport) {
	proxy := t.Proxy
	t.Proxy = func(r *http.Request) (*url.URL, error) {
		if err := p.admit(r.Context(), r.URL.Host); err != nil || proxy == nil {
			return nil, err
		}
		return proxy(r)
	}
}

// admitCaller refuses the messages of such a member. Its other requests pass, since they find members that have moved.
func (p *peers) admitCaller(r *http.Request) error {
	if !strings.HasPrefix(r.URL.Path, rafthttp.RaftPrefix) || r.URL.Path == rafthttp.ProbingPrefix {
		return nil
	}
	for _, m := range p.others() {
		if m.Name == r.TLS.VerifiedChains[0][0].Subject.CommonName {
			return p.config.Peer.admit(r.Context(), m.URL)
		}
	}
	return nil
}
