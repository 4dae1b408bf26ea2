package api

import (
	"context"
	"net/http"
)

// handler is the code of an operation. The functions below build a handler from three parts:
//
//   - parse reads the typed input from the request;
//   - bind returns the receiver, which has only the dependencies of one resource. It runs for each request, because
//     the request selects the route, and because an Admin is valid for only one term of a leader;
//   - method does the work.
type handler struct {
	inputs declaredInputs
	// serve writes the response, unless it returns an error.
	serve func(ex *exchange, r *http.Request) error
}

// respondsJSON returns a handler that responds with the status code and the result of method.
func respondsJSON[In, Receiver, Out any](
	code int,
	parse func(*parser) In,
	bind func(*exchange) Receiver,
	method func(Receiver, context.Context, In) (Out, error),
) handler {
	return newHandler(parse, func(ex *exchange, r *http.Request, input In) error {
		ctx := r.Context()
		limit := ex.expensive().scansOf(ex.op.pool)
		out, err := scan(ctx, limit, func() (Out, error) { return method(bind(ex), ctx, input) })
		if err != nil {
			return err
		}
		respond(ex.response, code, out)
		return nil
	})
}

// respondsEmpty returns a handler that responds with the status code and no body.
func respondsEmpty[In, Receiver any](
	code int,
	parse func(*parser) In,
	bind func(*exchange) Receiver,
	method func(Receiver, context.Context, In) error,
) handler {
	return newHandler(parse, func(ex *exchange, r *http.Request, input In) error {
		if err := method(bind(ex), r.Context(), input); err != nil {
			return err
		}
		ex.response.WriteHeader(code)
		return nil
	})
}

// respondsItself returns a handler whose method writes the response, unless it returns an error. It is for operations
// that use headers, several status codes or other media types.
func respondsItself[In, Receiver any](
	parse func(*parser) In,
	bind func(*exchange) Receiver,
	method func(Receiver, http.ResponseWriter, *http.Request, In) error,
) handler {
	return newHandler(parse, func(ex *exchange, r *http.Request, input In) error {
		return method(bind(ex), ex.response, r, input)
	})
}

// respondsWith returns a handler that has no input and no dependencies.
func respondsWith(next http.Handler) handler {
	return handler{serve: func(ex *exchange, r *http.Request) error {
		next.ServeHTTP(ex.response, r)
		return nil
	}}
}

func newHandler[In any](parse func(*parser) In, serve func(*exchange, *http.Request, In) error) handler {
	return handler{
		inputs: inputsOf(parse),
		serve: func(ex *exchange, r *http.Request) error {
			params := newParser(r, ex.server.cfg.MaxWait)
			var input In
			if ex.gateway == nil {
				input = parse(params)
			} else if err := ex.server.admission.gateways.decode(r, ex.gateway, func() { input = parse(params) }); err != nil {
				return err
			}
			if err := params.err(); err != nil {
				return err
			}
			if ex.op.longPoll != nil {
				ex.extendDeadline(ex.blockingTime())
			}
			return serve(ex, r, input)
		},
	}
}
