package host

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

type order struct {
	What string        `json:"what"`
	Hold time.Duration `json:"hold"`
}

func TestBodyErrorsNameTheProblem(t *testing.T) {
	for body, want := range map[string]string{
		``:                            "the body is empty",
		`{"whta":"VI_1"}`:             `unknown field \"whta\"`,
		`{"what":"VI_1","hold":"1h"}`: `\"hold\" must be a number of nanoseconds, not a string`,
		`{"what":7}`:                  `\"what\" cannot be a number`,
	} {
		w := httptest.NewRecorder()
		if ReadStrict(w, httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)), new(order)) || w.Code != http.StatusBadRequest {
			t.Errorf("%s is accepted, with code %d", body, w.Code)
		}
		if text := w.Body.String(); !strings.Contains(text, want) || !strings.Contains(text, "/openapi.json") {
			t.Errorf("for %s the response is %s", body, text)
		}
	}
}

func TestStatusCodeComesFromTheError(t *testing.T) {
	for want, err := range map[int]error{
		http.StatusBadGateway:     errors.New("the disk is full"),
		http.StatusGatewayTimeout: fmt.Errorf("nothing was done: %w", Errorf(http.StatusGatewayTimeout, "lb2 does not answer")),
	} {
		w := httptest.NewRecorder()
		if Refuse(w, http.StatusBadGateway, err); w.Code != want || !strings.Contains(w.Body.String(), err.Error()) {
			t.Errorf("%v: %d %s", err, w.Code, w.Body)
		}
	}
}

func TestOversizedBodyGets413WithTheLimit(t *testing.T) {
	body := `{"what":"` + strings.Repeat("x", maxBody) + `"}`
	for _, length := range []int64{int64(len(body)), -1} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
		r.ContentLength = length
		if ReadStrict(w, r, new(struct{ What string })) || w.Code != http.StatusRequestEntityTooLarge || !strings.Contains(w.Body.String(), "1048576 bytes") {
			t.Errorf("Content-Length %d: %d %s", length, w.Code, w.Body)
		}
	}
}
