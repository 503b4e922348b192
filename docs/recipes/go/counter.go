// Increments a counter five times with compare-and-set, and prints each new count. It uses the first
// node in QUORATE_URLS, as the USER:PASSWORD in QUORATE_LOGIN.
package main

import (
	"cmp"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

var client = http.Client{Timeout: 15 * time.Second}

// send makes one request for the counter, and returns the response with its body.
func send(method, body string, header http.Header) (*http.Response, string) {
	node, _, _ := strings.Cut(cmp.Or(os.Getenv("QUORATE_URLS"), "http://127.0.0.1:9142"), ",")
	request, err := http.NewRequest(method, node+"/v1/keys/counter", strings.NewReader(body))
	check(err)
	request.Header = header
	if user, password, ok := strings.Cut(os.Getenv("QUORATE_LOGIN"), ":"); ok {
		request.SetBasicAuth(user, password)
	}
	response, err := client.Do(request)
	check(err) // A write may be stored nevertheless, so it is not repeated.
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	check(err)
	return response, string(text)
}

func increment() int {
	for {
		count, condition := 0, http.Header{"If-None-Match": {"*"}}
		if found, value := send("GET", "", http.Header{}); found.StatusCode == http.StatusOK {
			var err error
			count, err = strconv.Atoi(value)
			check(err)
			condition = http.Header{"If-Match": {found.Header.Get("ETag")}}
		} else if found.StatusCode != http.StatusNotFound {
			log.Fatal(value)
		}
		switch stored, problem := send("PUT", strconv.Itoa(count+1), condition); stored.StatusCode {
		case http.StatusOK:
			return count + 1
		case http.StatusPreconditionFailed: // Another writer was first.
		default:
			log.Fatal(problem)
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	for range 5 {
		fmt.Println(increment())
	}
}
