package status

// This part of the package detects the problems of the features around replication, such as failover, pools and archives, and
// builds their parts of the status reports. It keeps package status independent of the details of each feature.
//
// The files of a feature begin with its name. They have its table of conditions, and the functions Find... that search
// a View for them.
//
// Package status joins the tables, and calls these functions in the order in which problems should be repaired. It has
// aliases of the report types, so an exported member of such a type is public.
