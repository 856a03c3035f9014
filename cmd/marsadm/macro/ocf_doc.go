package macro

// The code in ocf*.go has the rules of the resource agent for Pacemaker (packaging/ocf/device). It collects the facts
// about one resource on this node, and turns them into the state that `marsadm view-ocf-state` prints for the agent.
