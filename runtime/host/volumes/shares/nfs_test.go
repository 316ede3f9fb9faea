package shares

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
)

func TestNFSVersions(t *testing.T) {
	const (
		all4      = "vers=4.2 vers=4.1 vers=4.0 "
		noVersion = unix.EPROTONOSUPPORT
	)
	type answers map[string]error // by a prefix of the options; the longest counts
	for name, c := range map[string]struct {
		share        host.Share
		kernel       answers
		noPortmapper bool
		tried, says  string
	}{
		"4.1":                {kernel: answers{"vers=4.2": noVersion}, tried: "vers=4.2 vers=4.1"},
		"only 3":             {kernel: answers{"vers=4": noVersion}, tried: all4 + "vers=3"},
		"a kernel without 4": {kernel: answers{"vers=4": unix.EINVAL}, tried: all4 + "vers=3"},
		"denied with 4":      {kernel: answers{"vers=4": unix.EACCES}, tried: all4 + "vers=3"},
		"no root for 4":      {kernel: answers{"vers=4": unix.ENOENT}, tried: "vers=4.2 vers=3"},
		"an old server":      {kernel: answers{"vers=4": unix.EPERM}, tried: "vers=4.2 vers=3"},
		"mountd on UDP":      {kernel: answers{"": noVersion, "vers=3,mountproto=udp": nil}, tried: all4 + "vers=3 vers=3,mountproto=udp"},
		"starting":           {kernel: answers{"vers=4": unix.ECONNREFUSED}, tried: "vers=4.2", says: "connection refused"},
		"away":               {kernel: answers{"vers=4": unix.ETIMEDOUT}, tried: "vers=4.2", says: "timed out"},
		"only 4, misspelled": {kernel: answers{"vers=4": unix.ENOENT}, noPortmapper: true, tried: "vers=4.2", says: "no share of that name"},
		"both, misspelled": {kernel: answers{"vers=4": unix.ENOENT, "vers=3": unix.EACCES}, tried: "vers=4.2 vers=3",
			says: "no share of that name (no such file or directory); with version 3: the server denies access to this node"},
		"only 3, denied": {kernel: answers{"vers=4": noVersion, "vers=3": unix.EACCES}, tried: all4 + "vers=3", says: "nas:/a: the server denies access to"},
		"fixed ports": {share: host.Share{Options: "mountport=1"}, kernel: answers{"vers=4": unix.ENOENT}, noPortmapper: true,
			tried: "vers=4.2,mountport=1 vers=3,mountport=1"},

		"vers=4":    {share: host.Share{Options: "vers=4"}, kernel: answers{"": noVersion}, tried: "vers=4", says: "no protocol version in common"},
		"nfsvers=3": {share: host.Share{Options: "nfsvers=3", Exclusive: true}, tried: "nfsvers=3"},
		"v4.1":      {share: host.Share{Options: "v4.1"}, kernel: answers{"": unix.ENOENT}, tried: "v4.1", says: "no share of that name"},

		"the only writer": {share: host.Share{Exclusive: true}, kernel: answers{"vers=4": noVersion}, tried: all4 + "vers=3,nolock"},
		"a reader without rpcbind": {share: host.Share{ReadOnly: true}, kernel: answers{"vers=4": noVersion, "vers=3": unix.ECONNREFUSED, "vers=3,nolock": nil},
			tried: all4 + "vers=3 vers=3,nolock"},
		"writers without rpcbind": {kernel: answers{"vers=4": noVersion, "vers=3": unix.ECONNREFUSED}, tried: all4 + "vers=3", says: "add nolock"},
		"writers with nolock":     {share: host.Share{Options: "nolock"}, kernel: answers{"vers=4": unix.ENOENT}, tried: "vers=4.2,nolock vers=3,nolock"},
	} {
		var tried []string
		c.share.Source = "nas:/a"
		err := nfsMount{Share: c.share, addr: "a", local: "b", hasPortmapper: func() bool { return !c.noPortmapper }, mount: func(call mountCall) error {
			tried = append(tried, strings.TrimSuffix(call.data, ",addr=a,clientaddr=b"))
			for n := len(call.data); n >= 0; n-- {
				if err, ok := c.kernel[call.data[:n]]; ok {
					return err
				}
			}
			return nil
		}}.run()
		if got := strings.Join(tried, " "); got != c.tried || (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: tried %s: %v\nwant %s: %s", name, got, err, c.tried, c.says)
		}
	}
}

// TestWriterAfterReader: tasks share a mount, and one of several writers does not get the local locks that were enough for a reader.
func TestWriterAfterReader(t *testing.T) {
	const local = "rw,vers=3,hard,nolock,local_lock=all"
	if err := checkLocks(host.Share{}, local); !errors.Is(err, errNoLocks) {
		t.Errorf("got %v", err)
	}
	for _, s := range []host.Share{{ReadOnly: true}, {Exclusive: true}, {Options: "nolock"}, {Options: "vers=3,local_lock=all"}} {
		if err := errors.Join(checkLocks(s, local), checkLocks(host.Share{}, "rw,vers=3,local_lock=none")); err != nil {
			t.Errorf("%+v: %v", s, err)
		}
	}
}
