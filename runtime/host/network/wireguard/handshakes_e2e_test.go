//go:build e2e

package wireguard

import (
	"context"
	"crypto/ecdh"
	"encoding/binary"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/blake2s"
	"golang.org/x/crypto/chacha20poly1305"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// TestClockBehind: after a power cut the clock of b is an hour behind. WireGuard at a, which has nothing to send to b, takes the handshakes of b for
// replays; they connect all the same, and soon.
func TestClockBehind(t *testing.T) {
	w := newWorld(t)
	a, b := w.node("a"), w.node("b")
	w.tell()
	w.await("b reaches a", 30*time.Second, func() bool { return b.ping(a, 1, 0) == 0 })
	// What b would have sent an hour later, so that its clock is behind from now on.
	text, err := os.ReadFile(filepath.Join(b.DataDir, keyFile))
	if err != nil {
		t.Fatal(err)
	}
	key, err := wgtypes.ParseKey(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	to, err := wgtypes.ParseKey(a.state.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	var c net.PacketConn
	if err := b.Do(func() (err error) { c, err = net.ListenPacket("udp4", ":0"); return err }); err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for which := range 2 {
		w.await("a takes the time of b", 30*time.Second, func() bool {
			_, err := c.WriteTo(initiation(t, key, to, time.Now().Add(time.Hour)), &net.UDPAddr{IP: a.Address.Addr().AsSlice(), Port: DefaultPort + which})
			_ = c.SetReadDeadline(time.Now().Add(time.Second))
			_, _, err2 := c.ReadFrom(make([]byte, 1500)) // WireGuard drops a message right after a handshake
			return err == nil && err2 == nil
		})
	}
	w.await("both know where the other is", 30*time.Second, func() bool {
		return a.ping(b, 1, 0)+b.ping(a, 1, 0) == 0 && a.peer(b).Endpoint.Port() == DefaultPort && len(b.sighted) == 0
	})
	moved, since := a.moved(), time.Now()
	// If b has begun a handshake meanwhile, which a takes for a replay, it repeats that until WireGuard gives up or the old keys expire, and a probes it
	// each time.
	w.until("all that was said is confirmed, so that a expects nothing", device.RejectAfterTime+time.Minute, func() bool {
		if now := a.moved(); now != moved {
			moved, since = now, time.Now()
		}
		return time.Since(since) > device.KeepaliveTimeout+time.Second
	})
	b.kill()
	if err := b.Do(func() error { return Remove(context.Background(), b.RunDir, b.Instance) }); err != nil {
		t.Fatal(err)
	}
	b.start()
	began := time.Now()
	b.say(w.wish(b, w.nodes))
	w.until("a lets b in", time.Minute, func() bool { return b.ping(a, 1, 0) == 0 })
	t.Logf("b reaches a %s after it has begun anew", time.Since(began).Round(time.Millisecond))
}

// moved returns how much a node has received and sent by its direct device.
func (n *node) moved() (bytes int64) {
	n.w.t.Helper()
	for _, x := range n.device(direct).Peers {
		bytes += x.ReceiveBytes + x.TransmitBytes
	}
	return bytes
}

// initiation returns the first message of a handshake at a time, as in section 5.4.2 of the paper on WireGuard.
func initiation(t *testing.T, from, to wgtypes.Key, at time.Time) []byte {
	t.Helper()
	ephemeral, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		t.Fatal(err)
	}
	public := ephemeral.PublicKey()
	hash, chain := blake2s.Sum256(append(device.InitialHash[:], to[:]...)), device.InitialChainKey
	mix := func(data []byte) { hash = blake2s.Sum256(append(hash[:], data...)) }
	mix(public[:])
	device.KDF1(&chain, chain[:], public[:])
	seal := func(with wgtypes.Key, text []byte) []byte {
		private, err := ecdh.X25519().NewPrivateKey(with[:])
		if err != nil {
			t.Fatal(err)
		}
		other, err := ecdh.X25519().NewPublicKey(to[:])
		if err != nil {
			t.Fatal(err)
		}
		secret, err := private.ECDH(other)
		if err != nil {
			t.Fatal(err)
		}
		var key [chacha20poly1305.KeySize]byte
		device.KDF2(&chain, &key, chain[:], secret)
		aead, err := chacha20poly1305.New(key[:])
		if err != nil {
			t.Fatal(err)
		}
		out := aead.Seal(nil, make([]byte, chacha20poly1305.NonceSize), text, hash[:])
		mix(out)
		return out
	}
	own := from.PublicKey()
	message := append([]byte{device.MessageInitiationType, 0, 0, 0, 1, 2, 3, 4}, public[:]...)
	message = append(message, seal(ephemeral, own[:])...)
	stamp := binary.BigEndian.AppendUint64(nil, 0x400000000000000a+uint64(at.Unix()))
	message = append(message, seal(from, binary.BigEndian.AppendUint32(stamp, 0))...)
	message = append(message, make([]byte, 2*blake2s.Size128)...)
	var macs device.CookieGenerator
	macs.Init(device.NoisePublicKey(to))
	macs.AddMacs(message)
	return message
}
