package host

import "context"

type waitNoticesKey struct{}

// WithWaitNotices returns the context of a request whose sender wants to know why it waits. notify must not block.
func WithWaitNotices(ctx context.Context, notify func(text string)) context.Context {
	return context.WithValue(ctx, waitNoticesKey{}, notify)
}

// NotifyWait sends the reason of a wait to the sender of a request, if that has asked for it.
func NotifyWait(ctx context.Context, text string) {
	if notify, ok := ctx.Value(waitNoticesKey{}).(func(string)); ok {
		notify(text)
	}
}
