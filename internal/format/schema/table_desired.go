package schema

// The desired state.
var (
	NewResources = single("defaults/new-resources", jsonType[map[string]string]("JSON object"), by("apply, restore --all"), Ours,
		"the settings that a new resource gets, by KEY or KEY.OPTION of `cluster.yaml`. Unknown keys are ignored")
	Turn = ofKey("defaults/apply-turn-KEY", text, by("apply"), Ours,
		"`apply` on the node KEY changes the cluster, or asks for its turn. The link counts while the command renews it; since version 0.6")
	Unconfigured = ofResource("resource-R/defaults/unconfigured", text, by("create-resource, apply, restore --all"), Ours,
		"this command has made R, and has not given it all its settings yet. Repeating the command does that")
)
