package sim

// crowdControls break the rules for many waiters at different distances.
var crowdControls = []control{
	{name: "who releases asks all nodes again", rule: NobodyStarves, episode: "crowd", mutations: []mutation{{
		"internal/lock/lease/handover.go",
		"h.places[i].Crowd()",
		"",
	}}},
	{name: "the gate serves the quickest", rule: NobodyStarves, episode: "crowd", mutations: []mutation{{
		luaDir + "acquire-gate.lua",
		"if claim == 'now' then",
		"if true then",
	}}},
	{name: "a node with another token is not healed", rule: HoldersStay, episode: "crowd", from: 28, mutations: []mutation{{
		"internal/lock/lease/heal.go",
		"reason == ErrOtherToken || ",
		"",
	}}},
}
