package route

// Translation maps a source offset to the target offset at which a consumer should resume.
type Translation struct {
	Topic           string `json:"topic"`
	Partition       int32  `json:"partition"`
	Offset          int64  `json:"offset"`
	TargetTopic     string `json:"target_topic"`
	TargetPartition int32  `json:"target_partition"`
	TargetOffset    int64  `json:"target_offset"` // -1 if unknown; see Reason
	Exact           bool   `json:"exact"`         // if false, TargetOffset may be too low but is never too high
	Reason          string `json:"reason"`
}
