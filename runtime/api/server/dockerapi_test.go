package server_test

import (
	"warren.io/warren/runtime/addons/dockerapi"
	"warren.io/warren/runtime/api/server"
)

// The tests of package server cannot import an add-on, which imports them.
func init() {
	server.NewDockerAPI = func(c server.DockerCluster) server.DockerAPI { return dockerapi.New(c) }
}
