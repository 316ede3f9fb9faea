package layout

// This file has what the node and a shim for several containers agree on. See hack/design/containers.md#shims.

const (
	// SharedShimFlag is the first argument of a shared shim, and is followed by the path of its socket.
	// The shim inherits that socket as descriptor 3, and accepts new containers until its standard input ends.
	SharedShimFlag = "-shared"

	// SharedShimAnnotation has the socket of a container's shared shim. The labels of a task cannot set it.
	SharedShimAnnotation = "io.containerd.runc.v2.group"

	// SharedShimLink is the file in a bundle in which containerd keeps the address of the shim.
	// Without it, containerd takes the container's shim for dead, and a shared shim forgets the container.
	SharedShimLink = "bootstrap.json"
)
