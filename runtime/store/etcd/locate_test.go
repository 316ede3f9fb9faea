package etcd

import (
	"slices"
	"strings"
	"testing"
)

// TestAllMembersMove restarts all members at other addresses. They record those, and keep their data.
func TestAllMembersMove(t *testing.T) {
	for name, move := range map[string]func(old []string) (addresses, hints []string){
		"only one is known": func([]string) ([]string, []string) {
			all := []string{freeAddress(t), freeAddress(t), freeAddress(t)}
			return all, all[:1]
		},
		"traded": func(old []string) ([]string, []string) { return []string{old[1], old[2], old[0]}, nil },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3)
			c.put(c.leader(), "before")
			var old []string
			for _, n := range c.nodes {
				old = append(old, n.config.Peer.Advertise)
				n.close()
			}
			addresses, hints := move(old)
			for i, n := range c.nodes {
				n.config.Peer.Advertise = addresses[i]
				c.start(n)
			}
			for _, n := range c.nodes { // by then it has asked for votes at the old addresses
				eventually(t, "a failed election", func() bool { return n.Leadership.LeaderlessFor() > electionTimeout })
			}
			for _, moved := range c.nodes {
				eventually(t, "all have recorded the address of "+moved.config.Name, func() bool {
					for _, n := range c.nodes {
						if err := n.Err(); err != nil {
							t.Fatalf("%s has ended: %v", n.config.Name, err)
						}
						n.Members.Locate(t.Context(), Hints{Addresses: hints})
					}
					return !slices.ContainsFunc(c.nodes, func(n *node) bool {
						return recordedURL(n.Members.byName(moved.config.Name)) != moved.config.Peer.url()
					})
				})
				c.has(moved, "before")
			}
		})
	}
}

// TestLocateChecksWhoAnswers offers managers of other stores in place of a missing member.
func TestLocateChecksWhoAnswers(t *testing.T) {
	c := newCluster(t, 2)
	seeker, missing := c.nodes[0], c.nodes[1]
	missing.close()
	eventually(t, "a lost connection", func() bool { return !seeker.peers.isConnected(seeker.Members.byName("n1")) })
	offer := func(ca *authority, name string) Hints {
		other := &cluster{t: t, ca: ca}
		n := other.member(name)
		other.start(n)
		<-n.Ready()
		return Hints{Addresses: []string{n.config.Peer.Advertise}}
	}
	for what, hints := range map[string]Hints{
		"another authority": offer(newAuthority(t, t.TempDir()), "n1"),
		"another name":      offer(c.ca, "stranger"),
	} {
		stores := seeker.Members.Locate(t.Context(), hints)
		if url := seeker.peers.others()[0].URL; len(stores) > 0 || !strings.HasSuffix(url, missing.config.Peer.Advertise) {
			t.Errorf("a manager with %s was accepted: URL %s, other stores %q", what, url, stores)
		}
	}
	// Either may be an old machine, which must not end the search.
	namesakes := slices.Concat(offer(c.ca, "n1").Addresses, offer(c.ca, "n1").Addresses)
	slices.Sort(namesakes)
	eventually(t, "both other stores are noticed", func() bool {
		return slices.Equal(seeker.Members.Locate(t.Context(), Hints{Addresses: namesakes}), namesakes)
	})
}
