// The lines of ../driver.ts, for the drivers in C and C++. Each process is one application.
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

typedef struct { const char *data; int length; } Bytes;
typedef struct { const char *topic; int qos, retain; Bytes payload, response, correlation; } Message;

static struct {
  char *id, *transport, *will, *filters[8], url[64];
  int port, level, durable, qos, tls, filter_count;
} app;

// A driver defines these three. `stop` leads to a call of `stopped`.
static void start(void);
static void publish(Message message);
static void stop(void);

// The libraries return 0 for success.
#define CHECK(call) do { \
    int code = (call); \
    if (code != 0) fprintf(stderr, "%s returned %d\n", #call, code); \
  } while (0)

static void print_hex(Bytes bytes) {
  fputs(bytes.length ? " " : " -", stdout);
  for (int at = 0; at < bytes.length; at++) {
    putchar_unlocked("0123456789abcdef"[bytes.data[at] >> 4 & 15]);
    putchar_unlocked("0123456789abcdef"[bytes.data[at] & 15]);
  }
}

static void report(Message message) {
  flockfile(stdout);
  printf("message %s - %s %d %d", app.id, message.topic, message.qos, message.retain);
  print_hex(message.payload);
  if (message.response.length) printf(" %.*s", message.response.length, message.response.data);
  else printf(" -");
  print_hex(message.correlation);
  puts("");
  funlockfile(stdout);
}

static void stopped(void) { printf("stopped %s\n", app.id); }

static char *next_word(void) {
  char *word = strtok(NULL, " \n");
  return word && strcmp(word, "-") ? word : NULL;
}

static Bytes text(const char *word) { return (Bytes){word ? word : "", word ? (int)strlen(word) : 0}; }

static int digit(char hex) { return hex <= '9' ? hex - '0' : hex - 'a' + 10; }

static Bytes from_hex(char *word) {
  Bytes bytes = text(word);
  bytes.length /= 2;
  for (int at = 0; at < bytes.length; at++) word[at] = digit(word[2 * at]) * 16 + digit(word[2 * at + 1]);
  return bytes;
}

static void read_settings(char *id) {
  app.id = id;
  app.transport = next_word();
  app.port = atoi(next_word());
  app.level = atoi(next_word());
  app.durable = atoi(next_word());
  app.qos = atoi(next_word());
  app.will = next_word();
  while ((app.filters[app.filter_count] = next_word())) app.filter_count++;
  app.tls = !strcmp(app.transport, "tls") || !strcmp(app.transport, "wss");
  sprintf(app.url, "%s://127.0.0.1:%d", strcmp(app.transport, "tls") ? app.transport : "ssl", app.port);
}

int main(void) {
  signal(SIGPIPE, SIG_IGN);
  setlinebuf(stdout);
  size_t size;
  // The settings point into their line, so each line gets new memory.
  for (char *line = NULL; getline(&line, &size, stdin) > 0; line = NULL) {
    char *command = strtok(line, " "), *id = next_word();
    if (!strcmp(command, "start")) {
      read_settings(id);
      start();
    } else if (!strcmp(command, "publish")) {
      Message message = {0};
      message.qos = atoi(next_word());
      message.topic = next_word();
      message.payload = from_hex(next_word());
      message.response = text(next_word());
      message.correlation = from_hex(next_word());
      publish(message);
    } else {
      stop();
    }
  }
  _exit(0);
}
