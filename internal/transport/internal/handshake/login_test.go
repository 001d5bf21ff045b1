package handshake

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/fakenode"
)

// tokenService is a provider that has its first token after a delay, and must be given a ctx.
type tokenService struct{ delay time.Duration }

func (tokenService) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	return nil, nil, errors.New("called without a ctx")
}

func (s tokenService) SubscribeWithContext(
	ctx context.Context, _ auth.CredentialsListener,
) (auth.Credentials, auth.UnsubscribeFunc, error) {
	select {
	case <-time.After(s.delay):
		return auth.NewBasicCredentials("", "token"), func() error { return nil }, nil
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
}

func TestALoginWaitsInAProviderThatTakesAContextOnlyUntilTheDialsLimit(t *testing.T) {
	withServer(t, func(t *testing.T, server *fakenode.Node, d *Dialer) {
		server.Server().RequireAuth("token")
		d.Settings.StreamingCredentialsProvider = tokenService{time.Minute}
		begin := time.Now()
		_, err := d.Dial(t.Context(), time.Second)
		require.ErrorAs(t, err, new(LateError))
		require.Equal(t, time.Second, time.Since(begin))

		socket, err := d.Dial(t.Context(), time.Hour)
		require.NoError(t, err)
		socket.HangUp()
	})
}

func TestASubscribersLoginLeavesAProviderWhenItsContextEnds(t *testing.T) {
	withServer(t, func(t *testing.T, _ *fakenode.Node, d *Dialer) {
		d.Settings.StreamingCredentialsProvider = tokenService{time.Minute}
		client := NewSubscriber(d.Settings)
		defer func() { _ = client.Close() }()
		life, end := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, end)
		subscription := client.Subscribe(life)
		defer func() { _ = subscription.Close() }()
		begin := time.Now()
		require.ErrorIs(t, subscription.Subscribe(Subscribing(life), "channel"), context.Canceled)
		require.Equal(t, time.Second, time.Since(begin))
	})
}
