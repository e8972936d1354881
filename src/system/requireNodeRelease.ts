/** A library that runs a node or an application imports this first, so that an old Node.js gets the launcher's sentence. */
import "../../bin/checkNodeRelease.js";
