// Package rpc is the wire format of Warren's API: messages generated from the proto files, and what both ends share, namely how errors, log lines,
// images and connections travel.
package rpc

//go:generate sh -c "protoc --plugin=$(go tool -n protoc-gen-go) --plugin=$(go tool -n protoc-gen-go-grpc) --go_out=. --go_opt=paths=source_relative --go-grpc_out=. --go-grpc_opt=paths=source_relative *.proto"

import (
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
)

// Limits of messages and connections, the same on both sides.
const (
	// MaxMessage is the size of the largest message in bytes.
	MaxMessage = 16 << 20
	// StreamWindow and ConnWindow limit the unread data on its way, per stream and per connection. By default gRPC measures the bandwidth, by a ping
	// for each message after a pause: with many nodes, these pings cost more than the heartbeats that they follow.
	StreamWindow, ConnWindow = 256 << 10, 1 << 20
	// ClientWindow is both for what a client has asked for, which costs only that client. The sender of a volume waits at the end of each window
	// until the other end has run and answered, which takes long on a busy machine or a slow link.
	ClientWindow = 4 << 20
	// WriteBuffer is the most that one system call sends. A connection has such a buffer only while it writes.
	WriteBuffer = 256 << 10
	// ChunkSize is the size at which lists, large commits and archives are split into several messages. gRPC keeps buffers of up to 32 KiB, and takes
	// one of 1 MiB for any larger message.
	ChunkSize = 30 << 10
	// ExecWindow limits the input on its way to a command that has not read it. So the receiver never has to wait, and signals behind the input get
	// through.
	ExecWindow = 256 << 10
	// StreamChunk is the size of a message in a stream of bytes.
	StreamChunk = ChunkSize
	// VolumeChunk is the same for the data of volumes and files, where the cost per message matters more than memory. It fits into StreamWindow.
	VolumeChunk = 240 << 10
)

// Info has facts about a node.
type Info struct {
	Version   string  `json:"version"`
	Node      string  `json:"node"`
	ClusterID string  `json:"clusterID"`
	Revision  int64   `json:"revision"`
	Leader    bool    `json:"leader"`
	Ready     []Check `json:"ready"`
}

// Check is a condition for a node to be ready.
type Check struct {
	Name    string `json:"name"`
	OK      bool   `json:"ok"`
	Message string `json:"message,omitempty"`
}

// gRPC clears each buffer that it takes, and has none between 32 KiB and 1 MiB by default: for a message of VolumeChunk bytes it would clear four
// times as much. So there are buffers of 256 KiB, too.
func init() {
	if pool, err := mem.NewBinaryTieredBufferPool(8, 12, 14, 15, 18, 20); err == nil {
		experimental.SetDefaultBufferPool(pool)
	}
}

// LockOutHeader marks a call of a site's API whose user accepts losing the way in. The relay never sees it.
const LockOutHeader = "warren-allow-lock-out"
