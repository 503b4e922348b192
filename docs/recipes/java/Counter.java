// Increments a counter five times with compare-and-set, and prints each new count. It uses the first
// node in QUORATE_URLS, as the USER:PASSWORD in QUORATE_LOGIN.

import module java.net.http;

final HttpClient client = HttpClient.newHttpClient();

HttpResponse<String> send(HttpRequest.Builder request) throws Exception {
    var node = System.getenv().getOrDefault("QUORATE_URLS", "http://127.0.0.1:9142").split(",")[0];
    request.uri(URI.create(node + "/v1/keys/counter")).timeout(Duration.ofSeconds(15));
    if (System.getenv("QUORATE_LOGIN") instanceof String login) {
        request.header("Authorization", "Basic " + Base64.getEncoder().encodeToString(login.getBytes()));
    }
    // After an exception, a write may be stored nevertheless, so it is not repeated.
    return client.send(request.build(), HttpResponse.BodyHandlers.ofString());
}

long increment() throws Exception {
    while (true) {
        var found = send(HttpRequest.newBuilder());
        var write = HttpRequest.newBuilder();
        long count = 1;
        switch (found.statusCode()) {
            case 200 -> {
                count += Long.parseLong(found.body());
                write.header("If-Match", found.headers().firstValue("ETag").orElseThrow());
            }
            case 404 -> write.header("If-None-Match", "*");
            default -> throw new IOException(found.body());
        }
        var stored = send(write.PUT(HttpRequest.BodyPublishers.ofString(Long.toString(count))));
        switch (stored.statusCode()) {
            case 200 -> {
                return count;
            }
            case 412 -> {} // Another writer was first.
            default -> throw new IOException(stored.body());
        }
    }
}

void main() throws Exception {
    for (int round = 0; round < 5; round++) {
        IO.println(increment());
    }
}
