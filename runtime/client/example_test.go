package client_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// Camera is the Go type for a kind that a CustomResourceDefinition declares.
type Camera = meta.Resource[CameraSpec, CameraStatus]

type CameraSpec struct {
	URL string `json:"url"`
}

type CameraStatus struct {
	Model string `json:"model,omitempty"`
}

func (*CameraSpec) Kind() string                    { return "Camera" }
func (*CameraSpec) Default()                        {}
func (*CameraSpec) Validate(*meta.Problems, string) {}

// This example creates an object of a custom kind, writes its status, and sees that in a watch.
func Example() {
	target, stop := exampleServer()
	defer stop()
	kinds := meta.Kinds{meta.Define[CameraSpec, CameraStatus](meta.Kind{Custom: true})}
	api, err := client.Dial(target, client.Options{Kinds: kinds}) // in a task: client.InCluster
	if err != nil {
		log.Fatal(err)
	}
	defer api.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	camera := meta.New[Camera]("front")
	camera.Spec.URL = "rtsp://192.0.2.10/stream"
	revision, err := api.Commit(ctx, store.CreateOp(camera))
	if err != nil {
		log.Fatal(err)
	}

	// The update fails if the object has changed since that revision. Only controllers write a status.
	camera.Metadata.Revision, camera.Status.Model = revision, "X100"
	if _, err := api.Commit(store.WithController(ctx, "cameras"), store.UpdateOp(camera)); err != nil {
		log.Fatal(err)
	}

	batch := <-api.Only("Camera").Watch(ctx, revision)
	for _, change := range batch.Changes {
		fmt.Println(change.Key, change.Object.(*Camera).Status.Model)
	}
	// Output: Camera/front X100
}

// exampleServer stands in for a manager, whose API is at unix:///run/warren/warren.sock.
func exampleServer() (target string, stop func()) {
	dir, err := os.MkdirTemp("", "warren")
	if err != nil {
		log.Fatal(err)
	}
	listener, err := server.ListenUnix(dir)
	if err != nil {
		log.Fatal(err)
	}
	api := server.New(server.Config{Store: store.Admit(memstore.New(), v1.Kinds, time.Now), Kinds: v1.Kinds})
	go api.Serve(listener)
	return "unix://" + filepath.Join(dir, server.SocketName), func() {
		api.Shutdown(context.Background())
		os.RemoveAll(dir)
	}
}
