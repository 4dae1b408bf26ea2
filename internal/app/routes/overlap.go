package routes

// overlaps implements process.Route.Overlaps for the named route. It uses only the configuration, so every process
// gets the same result, and two routes cannot both win a race for a new topic.
func (h *Host) overlaps(name string, targets map[string]string) map[string]string {
	scopes := h.listed.Load().scopes
	own, found := scopes[name], map[string]string{}
	for otherName, other := range scopes {
		f := other.File()
		if own == nil || other == own || other.Handler == nil || len(f.Route.Topics.Include) == 0 || !f.SameClusters(own.File()) {
			continue
		}
		filter, _ := f.Filter() // the file was validated
		for topic, target := range targets {
			if filter.SkipReason(topic, false) == "" && other.Handler.TargetName(topic) == target {
				found[topic] = otherName
			}
		}
	}
	return found
}
