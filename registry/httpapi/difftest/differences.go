package difftest

// Difference is one way in which Rollcall behaves differently from etcd on purpose.
type Difference struct {
	// ID is the name that steps cite.
	ID string
	// Etcd and Rollcall say what each does, Reason why Rollcall does it so.
	Etcd, Rollcall, Reason string
}

// Differences is the whole list. docs/reference/api.md shows the same rows, and each must be met by at least one test.
func Differences() []Difference {
	return []Difference{
		{
			"sparse-indexes", "Indexes count 1, 2, 3.",
			"Each node has its own indexes. They follow the clock (1,000 a second), stay below 10^14, and skip numbers: a watch that begins two ahead gets the next change or the one after it.",
			"They cost no disk write, and show when a client comes from another node.",
		},
		{
			"foreign-index", "A waitIndex it never gave out is the past or the future.",
			"A waitIndex of another node, from before a crash, or more than 100 ahead gets errorCode 401. With more than 16 nodes some are not recognised.",
			"The client may have missed changes and must list again.",
		},
		{
			"renewals-silent", "Every PUT is an event.",
			"A heartbeat, a PUT that repeats a living entry's value and TTL, is not an event, unless the node runs with --renewal-events.",
			"Heartbeats would wake every watcher and flush the history.",
		},
		{
			"listings-sorted", "Listings are sorted only with sorted=true.",
			"Listings are always sorted.",
			"It costs nothing.",
		},
		{
			"history-size", "History is the last 1000 events.",
			"History is 64 Ki events and 64 MiB. The first 1,024 top-level names have a part each, later ones share one.",
			"Watchers can resume after a busy minute.",
		},
		{
			"history-by-path", "In history the removal of /d also matches names that begin with it, such as /dd.",
			"It matches /d and what is below.",
			"The other matches are accidental.",
		},
		{
			"history-hidden", "A recursive watch sees hidden keys in history.",
			"It never sees them.",
			"Live and resumed watches see the same.",
		},
		{
			"removal-wakes-below", "The removal of a directory wakes live watches below it only for keys that existed.",
			"It wakes every watch below the directory.",
			"Live and resumed watches see the same.",
		},
		{
			"removal-once", "A stream gets the removal of the watched key twice.",
			"It gets it once.",
			"Each event is delivered once.",
		},
		{
			"stream-goes-on", "stream=true with a waitIndex in the past gives one event and then nothing.",
			"It gives all events from there on, and then the live ones.",
			"That is what a resumed stream is for.",
		},
		{
			"slow-stream", "A stream whose reader is too slow is closed silently.",
			"Its last document is errorCode 401.",
			"The client learns that it must list again.",
		},
		{
			"expiry-prompt", "An entry may outlive its TTL by half a second.",
			"It expires within milliseconds, unless the node is [overloaded](limits.md#overload).",
			"A dead host must leave the load balancer on time.",
		},
		{
			"ttl-overflow", "A TTL that ends after the year 2262 is dropped; the largest ones expire immediately.",
			"A TTL that ends after the year 2262 is always dropped.",
			"An overflow must not delete.",
		},
		{
			"body-limit", "Bodies above 10 MiB: 400 and errorCode 210.",
			"Bodies above 1 MiB (--max-body, up to 8 MiB): 413 and errorCode 210.",
			"Memory is bounded.",
		},
		{
			"key-limits", "Any path is a key.",
			"Keys with NUL, and new keys of more than 64 segments (--max-depth, up to 128): 400 and errorCode 209.",
			"One request must not make thousands of directories.",
		},
		{
			"lost-parameters", "A PUT or POST without any known parameter sets an empty value. A body that is not a form is ignored, and so is a form in the body of a DELETE.",
			"The first two get 400 and errorCode 210; a DELETE reads its form. An empty form sets an empty value.",
			"A lost value must not make a host without an address.",
		},
		{
			"clean-paths", "A path with doubled slashes or dots is redirected to the clean one.",
			"It is served as the clean one. Only a path with .. is redirected.",
			"On a redirect most clients lose the body, and with it the value.",
		},
		{
			"closed-to-pages", "Web pages of all origins may read and write.",
			"Only those of the origins in --cors.",
			"Any page that a user opens could change the registry.",
		},
		{
			"members-read-only", "Members are added and removed through /v2/members.",
			"Only a missing member can be removed; other changes get 405. Each member has missingSince.",
			"Nodes join and leave by themselves.",
		},
		{
			"no-auth", "/v2/auth administers users and roles.",
			"There is no /v2/auth: 404.",
			"Rules are in a file of each node.",
		},
		{
			identity, "Versions, names, ids and addresses of an etcd member.",
			"Those of a Rollcall node, in the same shapes. /version also has our own. The leader is whoever answers.",
			"They are facts about the server.",
		},
	}
}
