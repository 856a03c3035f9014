package sim

// drawsNeighbours reports whether the nodes are at two sites, so that members pass logs and blocks on to each other.
func (s *scenario) drawsNeighbours() bool {
	return (s.seed >= autoSeeds || s.drawsAbsence() || s.drawsCrowd()) && s.seed%5 >= 3
}

// oneOfTwoSites returns the label of the pool of a node in such a scenario. The first two secondaries are neighbours.
func (n *node) oneOfTwoSites() string {
	if n.i%3 == 0 {
		return "east"
	}
	return "west"
}
