package wire

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEqualCausesAreToldOnceAndWithoutTheNodesOwnAddress(t *testing.T) {
	for want, texts := range map[string][][2]string{
		"": nil,
		"a:1, c:1: connection refused; b:1: timed out": {
			{"a:1", "dial tcp a:1: connect: connection refused"},
			{"b:1", "timed out"},
			{"c:1", "dial tcp 10.0.0.3:1: connect: connection refused"},
		},
		"[::1]:1, b:1: connection broken: connection reset by peer": {
			{"[::1]:1", "connection broken: read tcp [::1]:5001->[::1]:1: read: connection reset by peer"},
			{"b:1", "connection broken: write tcp 10.0.0.9:5002->10.0.0.2:1: write: connection reset by peer"},
		},
		"a:1, b:1: started 2.15s ago, votes in 1m0s; c:1: started 9s ago, votes in 53s": {
			{"a:1", "started 2.15s ago, votes in 1m0s"},
			{"b:1", "started 2.4s ago, votes in 59.8s"},
			{"c:1", "started 9s ago, votes in 53s"},
		},
		"a:1, b:1: write redis+sentinel://a:1?master_name=x; c:1: write redis+sentinel://c:1?master_name=y": {
			{"a:1", "write redis+sentinel://a:1?master_name=x"},
			{"b:1", "write redis+sentinel://b:1?master_name=x"},
			{"c:1", "write redis+sentinel://c:1?master_name=y"},
		},
		"a:1: connection refused":                     {{"a:1", "dial tcp a:1: connect: connection refused"}},
		"a:1: dial tcp 10.0.0.1:1: connect: no route": {{"a:1", "dial tcp 10.0.0.1:1: connect: no route"}},
		"a:1: dial tcp: lookup a: no such host":       {{"a:1", "dial tcp: lookup a: no such host"}},
	} {
		var faults Faults
		for _, text := range texts {
			faults = append(faults, Fault{text[0], errors.New(text[1])})
		}
		require.EqualError(t, faults, want)
	}
}
