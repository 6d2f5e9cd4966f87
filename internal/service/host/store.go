package host

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
)

// Store is the replicated key-value store of the cluster. consensus.Node implements it and
// documents the methods.
type Store interface {
	Get(key string) (consensus.Value, bool)
	GetLinearizable(ctx context.Context, key string) (consensus.Value, error)
	Put(ctx context.Context, key string, value []byte) (uint64, error)
	CompareAndSwap(ctx context.Context, key string, expect uint64, value []byte) (uint64, error)
	Delete(ctx context.Context, key string) error
	CompareAndDelete(ctx context.Context, key string, expect uint64) error
	State() consensus.State
	Status() consensus.Status
	Leads() bool
	// Watch returns a channel that signals changes. Call it once per consumer and mesh session.
	Watch() <-chan struct{}
}

// StoreTimeout bounds a small background write to the Store.
const StoreTimeout = 5 * time.Second

// CheckUserKey returns an error for a key that the cluster uses itself. Leases depend on such keys,
// so operators must not write them.
func CheckUserKey(key string) error {
	for _, prefix := range []string{"fencing/", "cluster/", "config/"} {
		if strings.HasPrefix(key, prefix) {
			return fmt.Errorf("keys under %s are reserved for the cluster and cannot be changed by hand", prefix)
		}
	}
	return nil
}

// StoreError is an error of the Store, reworded for operators. It unwraps to the original error.
type StoreError struct {
	Text string
	Err  error
}

// Error returns the text for operators.
func (e *StoreError) Error() string { return e.Text }

// Unwrap returns the error of the Store.
func (e *StoreError) Unwrap() error { return e.Err }

// StoreStatusCode returns the HTTP status code for an error of the Store.
func StoreStatusCode(err error) int {
	switch {
	case errors.Is(err, consensus.ErrNotFound):
		return http.StatusNotFound
	case errors.Is(err, consensus.ErrConflict):
		return http.StatusConflict
	case errors.Is(err, consensus.ErrFull):
		return http.StatusInsufficientStorage
	case errors.Is(err, consensus.ErrNoLeader):
		return http.StatusServiceUnavailable
	case errors.Is(err, consensus.ErrUnknownOutcome):
		return http.StatusGatewayTimeout
	}
	return http.StatusBadRequest
}
