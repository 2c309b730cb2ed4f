package record

// blankDocument has 200 bytes. Each # becomes a digit that depends on the id, so that the states
// compress about as well as real ones. peers/streams/CountStreams.java has the same state.
const blankDocument = `{"count":"00000000","customer":"################","session":"################################",` +
	`"status":"active","country":"DE","cart":"################","lastOrder":"################","tier":"basic"}`

// The count of a document is in these bytes.
const countFrom, countTo = 10, 18

// CountIn adds one to the count in the JSON state of an id, in place, and returns the state and the
// count. An empty state is a new one. CountIn uses no parser, whose time would hide that of the store.
func CountIn(state []byte, id string) (document []byte, count int64) {
	if len(state) == 0 {
		state = newDocument(id)
	}
	for _, digit := range state[countFrom:countTo] {
		count = count*10 + int64(digit-'0')
	}
	count++
	for i, rest := countTo-1, count; i >= countFrom; i, rest = i-1, rest/10 {
		state[i] = '0' + byte(rest%10)
	}
	return state, count
}

func newDocument(id string) []byte {
	var random uint64
	for i := range len(id) {
		random = random*31 + uint64(id[i])
	}
	state := []byte(blankDocument)
	for i := range state {
		if state[i] == '#' {
			random = random*6364136223846793005 + 1442695040888963407
			state[i] = "0123456789abcdef"[random>>60]
		}
	}
	return state
}
