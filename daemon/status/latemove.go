package status

import "time"

// LateMoveTime is how long a reachable member may reply for an address before it counts as a [Stranger]. It may
// apply a push that moves the address 5 s later than the new holder.
const LateMoveTime = 6 * time.Second
