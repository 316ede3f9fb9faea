package proxy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"reflect"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
)

// instance is a running process, and what it was sent.
type instance struct {
	exited chan struct{} // also closed after cancel
	cancel context.CancelFunc
	// checked is notified when the process may have other wrongProtocols or closedPorts.
	checked chan struct{}

	config  *host.IngressConfig
	sockets sockets           // not owned
	ids     map[string]string // of the certificates that it has, by Source.Sealed
	bad     map[string]string // as in host.IngressState

	wrongProtocols map[string]string        // likewise
	closedPorts    map[string]v1.ClosedPort // likewise
}

// watchChecks returns when the process or ctx ends.
func (i *instance) watchChecks(ctx context.Context, runDir string) {
	for {
		if _, err := call(ctx, runDir, ProcessName, message{Op: opAwaitCheck}); err != nil {
			return
		}
		chans.Notify(i.checked)
	}
}

func (i *instance) serves(c *host.IngressConfig) bool {
	return i.config != nil && reflect.DeepEqual(i.config.Routes, c.Routes) && reflect.DeepEqual(i.config.Certificates, c.Certificates) &&
		maps.Equal(i.config.Challenges, c.Challenges)
}

// delivery is the certificates of one request to the process.
type delivery struct {
	certificates []certificate
	problems     map[string]string // by ID
}

// deliver decrypts the certificates that the process does not have. Warren keeps no key in the clear.
func (i *instance) deliver(all []host.Certificate, decrypt func(host.Source) (map[string][]byte, error)) delivery {
	d := delivery{problems: map[string]string{}}
	seen := map[string]bool{}
	for _, c := range all {
		out := certificate{ID: i.ids[c.Source.Sealed], Hosts: c.Hosts}
		if out.ID == "" {
			sum := sha256.Sum256([]byte(c.Source.Sealed))
			if out.ID = hex.EncodeToString(sum[:16]); !seen[out.ID] {
				seen[out.ID] = true
				var err error
				if out.Chain, out.Key, err = readPair(c.Source, decrypt); err != nil {
					d.problems[out.ID] = err.Error()
				}
			}
		}
		d.certificates = append(d.certificates, out)
	}
	return d
}

func readPair(s host.Source, decrypt func(host.Source) (map[string][]byte, error)) (chain, key []byte, err error) {
	if s.Sealed == "" {
		return nil, nil, errors.New("it has not been delivered to this node yet")
	}
	values, err := decrypt(s)
	if err != nil {
		return nil, nil, err
	}
	if len(values["tls.crt"]) == 0 || len(values["tls.key"]) == 0 {
		return nil, nil, errors.New("it needs the keys tls.crt and tls.key")
	}
	return values["tls.crt"], values["tls.key"], nil
}

// result returns the new values of instance.ids and instance.bad, given the problems that the process has found.
func (d delivery) result(all []host.Certificate, found map[string]string) (ids, bad map[string]string) {
	maps.Copy(d.problems, found)
	ids = make(map[string]string, len(all))
	for n, c := range all {
		id := d.certificates[n].ID
		problem, ok := d.problems[id]
		if !ok {
			ids[c.Source.Sealed] = id
			continue
		}
		meta.SetEntry(&bad, c.Source.Name, problem)
	}
	return ids, bad
}
