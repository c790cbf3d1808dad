// A link between two network namespaces that delays and drops packets. Many kernels lack netem.
//
// Usage: wire NEAR_NAMESPACE FAR_NAMESPACE DEVICE ROUND_TRIP_MS
//
// It creates DEVICE in both namespaces and prints "ready". Each line of input, "ADDRESS EXTRA_ROUND_TRIP_MS LOSS",
// replaces the rule for packets to and from ADDRESS. The address 0.0.0.0 matches every packet.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum { MAX_RULES = 256, MTU = 1500 };

static struct rule {
    struct in6_addr address; // IPv4 is mapped.
    double extra_ms, loss;
} rules[MAX_RULES];
static int rule_count;

static struct packet {
    struct packet *next;
    double due;
    int to;
    ssize_t size;
    union {
        struct iphdr ip;
        struct ip6_hdr ip6;
        char bytes[MTU];
    };
} *queue; // Earliest first.

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static int open_device(const char *namespace, const char *name) {
    if (setns(open(namespace, O_RDONLY), CLONE_NEWNET)) err(1, "%s", namespace);
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    snprintf(request.ifr_name, IFNAMSIZ, "%s", name);
    int device = open("/dev/net/tun", O_RDWR);
    if (device < 0 || ioctl(device, TUNSETIFF, &request)) err(1, "/dev/net/tun");
    return device;
}

static struct in6_addr mapped(in_addr_t address) {
    return (struct in6_addr){.s6_addr32 = {0, 0, htonl(0xffff), address}};
}

static void read_rule(void) {
    char line[256], address[48];
    struct rule rule;
    if (!fgets(line, sizeof line, stdin)) exit(0);
    if (sscanf(line, "%47s %lf %lf", address, &rule.extra_ms, &rule.loss) != 3) errx(1, "bad rule: %s", line);
    if (inet_pton(AF_INET6, address, &rule.address) != 1) rule.address = mapped(inet_addr(address));

    int i = 0;
    while (i < rule_count && !IN6_ARE_ADDR_EQUAL(&rules[i].address, &rule.address)) i++;
    if (i == MAX_RULES) errx(1, "too many rules");
    if (i == rule_count) rule_count++;
    rules[i] = rule;
}

static void receive(int from, int to, double round_trip_ms) {
    struct packet packet = {.to = to};
    packet.size = read(from, packet.bytes, MTU);
    if (packet.size < (ssize_t)sizeof packet.ip) return;

    int is_v4 = packet.ip.version == 4, ttl = is_v4 ? packet.ip.ttl : packet.ip6.ip6_hlim;
    struct in6_addr any = mapped(INADDR_ANY), source = is_v4 ? mapped(packet.ip.saddr) : packet.ip6.ip6_src,
                    destination = is_v4 ? mapped(packet.ip.daddr) : packet.ip6.ip6_dst;
    for (struct rule *rule = rules; rule < rules + rule_count; rule++) {
        // A fault on the way to one address lies beyond the router, so a traceroute still sees its first hop.
        int is_from = IN6_ARE_ADDR_EQUAL(&rule->address, &source);
        int is_to = IN6_ARE_ADDR_EQUAL(&rule->address, &destination) && ttl > 1;
        if (!is_from && !is_to && !IN6_ARE_ADDR_EQUAL(&rule->address, &any)) continue;
        if (drand48() < rule->loss) return;
        round_trip_ms += rule->extra_ms;
    }

    packet.due = now() + round_trip_ms / 2 / 1000;
    struct packet **place = &queue;
    while (*place && (*place)->due <= packet.due) place = &(*place)->next;
    packet.next = *place;
    if (!(*place = malloc(sizeof packet))) err(1, "malloc");
    **place = packet;
}

// Sends the packets that are due, and returns the seconds to wait for the next one.
static double deliver(void) {
    while (queue) {
        struct packet *packet = queue;
        double wait = packet->due - now();
        if (wait > 0) return wait;
        // EIO means that the far device is not up yet.
        if (write(packet->to, packet->bytes, packet->size) < 0 && errno != EIO) warn("write");
        queue = packet->next;
        free(packet);
    }
    return 60;
}

int main(int argc, char **argv) {
    if (argc != 5) errx(2, "usage: wire NEAR_NAMESPACE FAR_NAMESPACE DEVICE ROUND_TRIP_MS");
    int agent = open_device(argv[1], argv[3]), router = open_device(argv[2], argv[3]);
    double round_trip_ms = atof(argv[4]);
    srand48(getpid());
    setbuf(stdin, NULL); // A buffer would hide rules from ppoll.
    puts("ready");
    fflush(stdout);

    for (;;) {
        double wait = deliver();
        struct timespec timeout = {(time_t)wait, (wait - (time_t)wait) * 1e9};
        struct pollfd inputs[] = {{STDIN_FILENO, POLLIN, 0}, {agent, POLLIN, 0}, {router, POLLIN, 0}};
        ppoll(inputs, 3, &timeout, NULL);
        if (inputs[0].revents) read_rule();
        if (inputs[1].revents) receive(agent, router, round_trip_ms);
        if (inputs[2].revents) receive(router, agent, round_trip_ms);
    }
}
