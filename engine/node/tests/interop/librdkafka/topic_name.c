/* Replaces the function by which librdkafka's tests name a topic: it asks run.py for a quorum. */

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

const char *test_mk_topic_name(const char *suffix, int is_new) {
    static __thread char name[256];
    int runner = atoi(getenv("QUORATE_RUNNER_FD"));
    dprintf(runner, "%d %s\n", is_new != 0, suffix);
    ssize_t length = read(runner, name, sizeof(name) - 1);
    if (length <= 0) {
        abort();
    }
    name[length] = '\0';
    return name;
}
