package status

import "mars/cluster/model/service"

// HealthCheckReport describes the program that tests the application of a service.
type HealthCheckReport struct {
	Name      string            `json:"name"`
	Unchecked map[string]string `json:"unchecked,omitempty"` // why each of these members would run the service without it
}

// healthCheck returns nil for a resource without a health check.
func (c *Context) healthCheck(members []string) *HealthCheckReport {
	name := service.Wanted(c.Tree, c.Resource()).CheckInForce().Name
	if name == "" {
		return nil
	}
	return &HealthCheckReport{Name: name, Unchecked: whyUnchecked(c, members)}
}
