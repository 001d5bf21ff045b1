package ask

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

// readerFunc answers when it is asked.
type readerFunc func() string

func (f readerFunc) Read(b []byte) (int, error) { return copy(b, f()), io.EOF }

func TestAnInterruptEndsTheQuestion(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan struct{})
	defer close(over)
	r := release{app: &cli.App{Asks: true, Err: io.Discard, In: readerFunc(func() string {
		cancel()
		<-over
		return "y\n"
	})}}
	assert.ErrorIs(t, r.confirm(ctx, permits{{state: &redlock.State{Key: "job"}}}), context.Canceled)
}
