package wire

// Holder is the short form of a token in the reply to a survey, or Free.
type Holder string

// Free is the Holder of a missing key.
const Free Holder = ""

// holderLength is how much of a token's end the survey script returns. That covers the random part.
const holderLength = 32

// HolderOf returns the Holder of a key with this token.
func HolderOf(token string) Holder { return Holder("=" + token[max(0, len(token)-holderLength):]) }

// ReadSurvey reads the reply of the survey script, which tells who holds each of so many keys.
func ReadSurvey(v Value, keys int) ([]Holder, error) {
	if v.Kind != List || len(v.List) != keys {
		return nil, Unexpected(v, "survey")
	}
	holders := make([]Holder, keys)
	for i, holder := range v.List {
		if holder.Kind != Text {
			return nil, Unexpected(holder, "survey")
		}
		holders[i] = Holder(holder.Text)
	}
	return holders, nil
}
