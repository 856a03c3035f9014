package macro

// The code in ocf*.go has the rules of the resource agent for Pacemaker (packaging/ocf/device). Read collects the facts
// about one resource on this node, and Decide turns them into a State, which `marsadm view-ocf-state` prints for the
// agent.
//
// # Guarantees
//
//   - Decide is pure.
//   - A node that has the device is never reported as stopped or unpromoted, whatever Pacemaker has requested.
//   - A reload of marsd changes neither the code nor the score of a promoted node.
//   - A replica that is diverged or inconsistent, or that cannot replay, has no score.
//
// # Non-guarantees
//
//   - The facts are those of the local tree. A node that has no contact with the others does not know what it lacks, or
//     that it has diverged: its score is low, but it has one.
