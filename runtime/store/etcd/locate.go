package etcd

import (
	"context"
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"

	"warren.io/warren/apis/meta"
)

// Recording a member's new address takes a majority, and if all have moved, a majority takes the new addresses. So a
// member calls the others wherever it finds them, and keeps that in memory. Who votes does not change.

// locateTimeout is how long a manager may take to say who it is.
const locateTimeout = 1500 * time.Millisecond

// Hints say where members may be. They need not be right: a member is known by its certificate.
type Hints struct {
	Sightings map[string]netip.Addr // by the name of a node
	Addresses []string              // HOST:PORT
}

// detour is where a member was found. It holds until the cluster records another URL.
type detour struct{ recorded, found string }

// urlOf returns the URL at which a member is called.
func (p *peers) urlOf(m *membership.Member) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if d, ok := p.detours[m.ID]; ok && d.recorded == recordedURL(m) {
		return d.found
	}
	delete(p.detours, m.ID)
	return recordedURL(m)
}

// redirect calls a member at a URL from now on.
func (p *peers) redirect(m *membership.Member, url string) {
	if url != p.urlOf(m) {
		p.log.Info("Found a manager at another address", "name", m.Name, "url", url)
	} else if p.isConnected(m) {
		return
	}
	transportOf(p.server).UpdatePeer(m.ID, []string{url})
	p.mu.Lock()
	defer p.mu.Unlock()
	meta.SetEntry(&p.detours, m.ID, detour{recorded: recordedURL(m), found: url})
}

func (p *peers) isConnected(m *membership.Member) bool {
	return !transportOf(p.server).ActiveSince(m.ID).IsZero()
}

// Locate searches for the members that are not connected at their recorded addresses, and sends nothing if there are
// none. It returns the HOST:PORT of those that answer from a store without this member, which may be newer or older.
func (ms *Members) Locate(ctx context.Context, hints Hints) (otherStores []string) {
	if ms.peers.http == nil || ms.checkRunning() != nil {
		return nil
	}
	missing, urls := ms.peers.candidates(hints)
	if len(missing) == 0 {
		return nil
	}
	answers := ms.peers.identifyAll(ctx, urls)
	if ms.server.Leader() == 0 { // this member may have missed addresses that the others have recorded
		maps.Copy(answers, ms.peers.identifyAll(ctx, mentioned(answers)))
	}
	urls = slices.Sorted(maps.Keys(answers))
	for _, m := range missing {
		// The order keeps a clone of a member from displacing one that answers.
		for _, url := range append([]string{recordedURL(m), ms.peers.urlOf(m)}, urls...) {
			if m.Name == "" || answers[url].name != m.Name {
				continue
			}
			if answers[url].otherStore {
				otherStores = append(otherStores, strings.TrimPrefix(url, "https://"))
				continue
			}
			ms.peers.redirect(m, url)
			break
		}
	}
	slices.Sort(otherStores)
	return slices.Compact(otherStores)
}

// candidates returns the missing members, and the URLs to ask.
func (p *peers) candidates(hints Hints) (missing []*membership.Member, urls []string) {
	for _, address := range hints.Addresses {
		urls = append(urls, "https://"+address)
	}
	needless := []string{p.config.Peer.url()}
	for _, m := range p.server.Cluster().Members() {
		recorded, current := recordedURL(m), p.urlOf(m)
		urls = append(urls, recorded, current) // members may have traded addresses
		switch {
		case m.ID == p.server.MemberID():
		case current != recorded || !p.isConnected(m):
			missing = append(missing, m)
			if ip, seen := hints.Sightings[m.Name]; seen {
				_, port := splitPort(recorded)
				urls = append(urls, "https://"+net.JoinHostPort(ip.String(), port))
			}
		case p.server.Leader() != 0:
			needless = append(needless, current)
		}
	}
	return missing, slices.DeleteFunc(urls, func(url string) bool { return slices.Contains(needless, url) })
}

// occupant is the manager that answers at a URL. The zero value means that none of this cluster does.
type occupant struct {
	name       string // from its certificate
	members    []*membership.Member
	otherStore bool // from before or after a recovery
	supersedes bool // that store ends this one
}

// identifyAll asks all URLs at once.
func (p *peers) identifyAll(ctx context.Context, urls []string) map[string]occupant {
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	var all sync.WaitGroup
	var mu sync.Mutex
	answers := map[string]occupant{}
	for _, url := range slices.Compact(slices.Sorted(slices.Values(urls))) {
		all.Go(func() {
			answer := p.identify(ctx, url)
			mu.Lock()
			defer mu.Unlock()
			answers[url] = answer
		})
	}
	all.Wait()
	return answers
}

func (p *peers) identify(ctx context.Context, url string) occupant {
	resp, err := p.call(ctx, http.MethodGet, url+"/members")
	if err != nil {
		return occupant{}
	}
	defer resp.Body.Close()
	if resp.TLS == nil {
		return occupant{}
	}
	o := occupant{name: resp.TLS.PeerCertificates[0].Subject.CommonName, supersedes: resp.StatusCode == http.StatusGone}
	if o.otherStore = o.supersedes || resp.StatusCode == otherStoreStatus; o.otherStore {
		return o
	}
	if resp.StatusCode != http.StatusOK || resp.Header.Get(clusterHeader) != p.clusterID() {
		return occupant{}
	}
	if json.NewDecoder(http.MaxBytesReader(nil, resp.Body, 1<<20)).Decode(&o.members) != nil {
		return occupant{}
	}
	return o
}

// mentioned returns the URLs that are named in answers and were not asked themselves.
func mentioned(answers map[string]occupant) (urls []string) {
	for _, a := range answers {
		for _, m := range a.members {
			if _, asked := answers[recordedURL(m)]; !asked {
				urls = append(urls, recordedURL(m))
			}
		}
	}
	return urls
}

// urlToRecord returns how to record the HOST:PORT of a member. etcd refuses a URL that is recorded for another member,
// so two that have traded addresses would wait for each other. Until the URL is free, its port gets a leading zero.
func (ms *Members) urlToRecord(id types.ID, address string) string {
	url := "https://" + address
	for _, m := range ms.server.Cluster().Members() {
		if m.ID != id && slices.Contains(m.PeerURLs, url) {
			prefix, port := splitPort(url)
			return prefix + "0" + port
		}
	}
	return url
}

// recordedURL returns the URL that the cluster has for a member, without the zero of urlToRecord.
func recordedURL(m *membership.Member) string {
	if len(m.PeerURLs) == 0 {
		return ""
	}
	prefix, port := splitPort(m.PeerURLs[0])
	if port != "0" {
		port = strings.TrimPrefix(port, "0")
	}
	return prefix + port
}

// splitPort splits a URL after its last colon.
func splitPort(url string) (prefix, port string) {
	at := strings.LastIndexByte(url, ':') + 1
	return url[:at], url[at:]
}
