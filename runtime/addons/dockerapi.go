package addons

import (
	"warren.io/warren/runtime/addons/dockerapi"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/node"
)

// newDockerAPI serves the reading part of Docker's Engine API.
func newDockerAPI(*node.Node) node.Addon {
	return node.Addon{API: func(c *server.Config) {
		c.Docker = func(cluster server.DockerCluster) server.DockerAPI { return dockerapi.New(cluster) }
	}}
}
