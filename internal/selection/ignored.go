package selection

// Ignored returns the problems for include patterns that another process of the deployment has and the leader lacks.
// Each topic in unselected that such a pattern matches is a blocking problem.
func Ignored(patterns, unselected []string) (problems []Problem) {
	const key, hint = "route.topics.include (--topics) of another process", "give all processes the same patterns"
	for _, pattern := range patterns {
		topics := matching(pattern, unselected)
		if len(topics) == 0 {
			problems = append(problems, Problem{
				Entry: Entry{Key: key, Text: pattern}, Reason: "is ignored, because the leader does not have this pattern", Hint: hint,
			})
		}
		for _, topic := range topics {
			problems = append(problems, Problem{
				Entry: Entry{Key: key, Text: topic}, Hint: hint, Blocking: true,
				Reason: `is not mirrored, because the leader does not have the pattern "` + pattern + `"`,
			})
		}
	}
	return problems
}
