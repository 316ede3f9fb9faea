package host

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"warren.io/warren/runtime/internal/osfile"
)

// LoopbackDNS is a second address of the node's DNS server, for tasks with the host's network. A forwarder like dnsmasq
// takes the address of the bridge for its own, and would be left without a server.
const LoopbackDNS = "127.0.7.72"

// DNSClient is what the node's DNS server knows about the task at an address. It is in a file that is written before the task starts, so
// that the answers are right from the first query on, also without a manager. The next task at the address replaces it.
type DNSClient struct {
	Service    string   `json:"service"`
	Domain     string   `json:"domain,omitempty"` // of its project or namespace, like shop.warren
	Forwarders []string `json:"forwarders,omitempty"`
	// OnlyDomain says that names without a namespace stand only for the services in Domain.
	OnlyDomain bool `json:"onlyDomain,omitempty"`
	// NetNS is the path of the task's network namespace, if that may have links of its own to the forwarders.
	NetNS string `json:"netNS,omitempty"`
}

func dnsClientFile(runDir string, at netip.Addr) string {
	return filepath.Join(runDir, "dns-clients", at.String())
}

// Write stores the client at an address.
func (c DNSClient) Write(runDir string, at netip.Addr) error {
	path := dnsClientFile(runDir, at)
	data, err := json.Marshal(c)
	if err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700)); err == nil {
		err = osfile.Replace(path, data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the task's DNS settings: %w", err)
	}
	return nil
}

// ReadDNSClient returns the client at an address. It is empty for the machine itself, and for a task without a record.
func ReadDNSClient(runDir string, at netip.Addr) (c DNSClient) {
	if data, err := os.ReadFile(dnsClientFile(runDir, at)); err != nil || json.Unmarshal(data, &c) != nil {
		return DNSClient{}
	}
	return c
}
