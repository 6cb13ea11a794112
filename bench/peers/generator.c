// Keeps WINDOW publishes of 128 bytes in flight on each connection, and prints the figures as JSON.
// It is in C because it shares the cores with the broker, where a runtime's own threads would slow both.
//
//     generator mqtt|nats PORT CONNECTIONS WINDOW WARMUP_MS MEASURE_MS
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { PAYLOAD = 128, MOST_CONNECTIONS = 64, MOST_WINDOW = 256, MOST_WAITS = 1000000 };
enum { PUBACK = 0x40, SILENCE_MS = 60000 };

struct publisher {
  int socket, number, in_flight;
  unsigned sent;
  size_t unread;
  char input[64 * 1024];
};

static bool is_nats;
static char payload[PAYLOAD + 1];

static void check(bool holds, const char *fault) {
  if (holds) return;
  fprintf(stderr, "generator: %s\n", fault);
  exit(1);
}

static double seconds(clockid_t clock) {
  struct timespec time;
  clock_gettime(clock, &time);
  return time.tv_sec + time.tv_nsec * 1e-9;
}

static void send_all(struct publisher *to, const char *bytes, size_t length) {
  for (ssize_t sent; length > 0; bytes += sent, length -= sent) {
    sent = send(to->socket, bytes, length, MSG_NOSIGNAL);
    check(sent > 0, "the broker closed the connection");
  }
}

static void open_connection(struct publisher *each, int port) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  each->socket = socket(AF_INET, SOCK_STREAM, 0);
  check(connect(each->socket, (struct sockaddr *)&address, sizeof address) == 0, "cannot connect");
  setsockopt(each->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  char hello[128];
  if (is_nats) {
    const char *form = "CONNECT {\"verbose\":false}\r\nSUB i%d.%d 1\r\n";
    send_all(each, hello, sprintf(hello, form, getpid(), each->number));
    return;
  }
  // A CONNECT of MQTT 3.1.1, with a clean session and a client id of seven bytes.
  memcpy(hello, "\x10\x13\0\4MQTT\4\2\0\0\0\7", 14);
  send_all(each, hello, 14 + sprintf(hello + 14, "load-%02d", each->number));
  check(recv(each->socket, hello, 4, MSG_WAITALL) == 4 && hello[3] == 0, "the CONNECT was refused");
}

/** Returns the end of the publish that it has written to `at`. */
static char *add_publish(struct publisher *each, char *at) {
  if (is_nats) {
    return at + sprintf(at, "PUB own i%d.%d %d\r\n%s\r\n", getpid(), each->number, PAYLOAD, payload);
  }
  unsigned id = 1 + each->sent++ % 65535;
  // The header at QoS 1, with a remaining length of 140 and a topic of eight bytes.
  at = mempcpy(at, "\x32\x8c\1\0\10bench/", 11);
  *at++ = '0' + each->number / 10;
  *at++ = '0' + each->number % 10;
  *at++ = id >> 8;
  *at++ = id;
  return mempcpy(at, payload, PAYLOAD);
}

static void publish(struct publisher *each, int count) {
  static char output[MOST_WINDOW * 2 * PAYLOAD];
  char *end = output;
  for (int i = 0; i < count; i++) end = add_publish(each, end);
  send_all(each, output, end - output);
  each->in_flight += count;
}

/** Reads once, and returns the number of acknowledgements. */
static int take_answers(struct publisher *each) {
  ssize_t got = recv(each->socket, each->input + each->unread, sizeof each->input - each->unread, 0);
  check(got > 0, "the broker closed the connection");
  char *at = each->input, *end = at + each->unread + got;
  int answers = 0;
  if (is_nats) {
    for (char *last; (last = memchr(at, '\n', end - at)) != NULL; at = last + 1) {
      check(*at != '-' && memmem(at, last - at, "\"error\"", 7) == NULL, "a publish was refused");
      if (*at == '{') answers++;
    }
  } else {
    for (; end - at >= 4; at += 4, answers++) check(*at == PUBACK, "the answer is no PUBACK");
  }
  each->unread = end - at;
  memmove(each->input, at, each->unread);
  each->in_flight -= answers;
  return answers;
}

static int ascending(const void *a, const void *b) {
  double difference = *(const double *)a - *(const double *)b;
  return (difference > 0) - (difference < 0);
}

int main(int count, char **arguments) {
  static struct publisher publishers[MOST_CONNECTIONS];
  static struct pollfd sockets[MOST_CONNECTIONS];
  static double waits[MOST_WAITS];
  check(count == 7, "it takes six arguments");
  is_nats = strcmp(arguments[1], "nats") == 0;
  int connections = atoi(arguments[3]), window = atoi(arguments[4]);
  check(connections <= MOST_CONNECTIONS && window <= MOST_WINDOW, "the load is too large");
  for (int i = 0; i < PAYLOAD; i++) payload[i] = '!' + i % 90;
  for (int i = 0; i < connections; i++) {
    publishers[i].number = i;
    open_connection(&publishers[i], atoi(arguments[2]));
    sockets[i] = (struct pollfd){.fd = publishers[i].socket, .events = POLLIN};
  }

  double began = seconds(CLOCK_MONOTONIC), last = began;
  double from = began + atof(arguments[5]) / 1000, until = from + atof(arguments[6]) / 1000;
  long acknowledged = 0, noted = 0;
  for (int i = 0; i < connections; i++) publish(&publishers[i], window);
  for (int open = connections; open > 0;) {
    check(poll(sockets, connections, SILENCE_MS) > 0, "the broker does not answer");
    for (int i = 0; i < connections; i++) {
      int answers = sockets[i].revents == 0 ? 0 : take_answers(&publishers[i]);
      if (answers == 0) continue;
      double now = seconds(CLOCK_MONOTONIC);
      if (now >= from && now < until) {
        acknowledged += answers;
        if (noted < MOST_WAITS) waits[noted++] = now - last;
      }
      last = now;
      if (now < until) publish(&publishers[i], answers);
      else if (publishers[i].in_flight == 0) open--;
    }
  }
  double share = seconds(CLOCK_PROCESS_CPUTIME_ID) / (last - began);
  qsort(waits, noted, sizeof *waits, ascending);
  const char *form = "{\"rate\": %f, \"p50\": %f, \"generatorCpu\": %f}\n";
  printf(form, acknowledged / (until - from), waits[noted / 2] * 1e6, share);
}
