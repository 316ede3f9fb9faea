package containers

import "warren.io/warren/runtime/host/containers/lifecycle"

// resources are how this host provides what a container needs. The lifecycle has their order and their lifetimes.
var resources = lifecycle.Resources[*worker]{
	lifecycle.Files:      {Acquire: (*worker).makeFiles, Adopt: (*worker).adoptLog, Release: (*worker).removeFiles},
	lifecycle.HostData:   {Acquire: (*worker).findHostData},
	lifecycle.Lease:      {Acquire: (*worker).takeLease, Adopt: (*worker).guardLease, Release: (*worker).endLease},
	lifecycle.Shares:     {Acquire: (*worker).mountShares, Release: (*worker).unmountShares},
	lifecycle.Image:      {Acquire: (*worker).acquireImage},
	lifecycle.EmptyDirs:  {Release: (*worker).releaseEmptyDirs},
	lifecycle.Network:    {Acquire: (*worker).attachNetwork, Adopt: (*worker).adoptNetwork, Release: (*worker).detachNetwork},
	lifecycle.LAN:        {Acquire: (*worker).attachLAN, Adopt: (*worker).adoptLAN, Release: (*worker).releaseLAN},
	lifecycle.Devices:    {Acquire: (*worker).allocateDevices, Adopt: (*worker).adoptDevices, Release: (*worker).releaseDevices},
	lifecycle.APISocket:  {Acquire: (*worker).openAPISocket, Adopt: (*worker).adoptAPISocket, Release: (*worker).closeAPISocket},
	lifecycle.Watches:    {Adopt: (*worker).startWatches, Release: (*worker).endWatches},
	lifecycle.UpdateLock: {Adopt: (*worker).adoptUpdateLock, Release: (*worker).closeUpdateLock},
}
