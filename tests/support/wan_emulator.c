/* SPDX-License-Identifier: MIT */
/*
 * WAN links in user space, since few kernels have netem: wan_emulator NAMESPACE=ADDRESS...
 *
 * Each network namespace gets a TUN device "link0", which is a link to an exchange in the middle. A
 * packet waits its turn on the link of its sender, then travels there, then on the link of its
 * receiver. Packets of a link keep their order.
 *
 * Prints "ready". A line on stdin changes one of the links, which are counted from 0:
 *
 *     LINK DELAY_US JITTER_US LOSS_PPM KBIT
 *
 * The delay is one way. Jitter, loss and rate apply to outgoing packets; a rate of 0 is unlimited.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <poll.h>
#include <sched.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define LINKS_MAX 16
#define READS_MAX 64         /* packets of one link in a row */
#define QUEUE_NS 100000000ll /* a sender's queue drops what would wait longer */

struct packet {
    struct packet *next;
    int64_t at_ns; /* the end of the way */
    size_t bytes;
    char data[];
};

struct way { /* in one direction; the first packet arrives first */
    struct packet *first, **end;
    int64_t last_ns;
};

static struct link {
    int fd;
    in_addr_t address;
    int64_t delay_ns, jitter_ns, loss_ppm, kbit;
    int64_t free_ns; /* when all packets have left */
    struct way out, in;
} links[LINKS_MAX];
static int links_n;

static int64_t clock_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000000ll + t.tv_nsec;
}

static void travel(struct way *w, struct packet *p, int64_t at_ns)
{
    p->at_ns = w->last_ns = at_ns > w->last_ns ? at_ns : w->last_ns;
    p->next = NULL;
    *w->end = p;
    w->end = &p->next;
}

static struct packet *arrived(struct way *w, int64_t now_ns)
{
    struct packet *p = w->first;
    if (!p || p->at_ns > now_ns)
        return NULL;
    w->first = p->next;
    if (!w->first)
        w->end = &w->first;
    return p;
}

static void leave(struct link *l, const char *data, size_t bytes, int64_t now_ns)
{
    int64_t begin_ns = l->free_ns > now_ns ? l->free_ns : now_ns;
    if (begin_ns - now_ns > QUEUE_NS)
        return;
    if (l->kbit > 0)
        l->free_ns = begin_ns + (int64_t)bytes * 8000000 / l->kbit;
    if (drand48() * 1e6 < (double)l->loss_ppm)
        return;
    struct packet *p = malloc(sizeof *p + bytes);
    if (!p)
        err(1, "packet");
    p->bytes = bytes;
    memcpy(p->data, data, bytes);
    int64_t jitter_ns = (int64_t)((2 * drand48() - 1) * (double)l->jitter_ns);
    travel(&l->out, p, (l->kbit > 0 ? l->free_ns : now_ns) + l->delay_ns + jitter_ns);
}

static struct link *receiver(const struct packet *p)
{
    struct ip head;
    memcpy(&head, p->data, sizeof head);
    for (int i = 0; i < links_n; i++)
        if (links[i].address == head.ip_dst.s_addr)
            return &links[i];
    return NULL;
}

/* Returns when the next packet arrives somewhere. */
static int64_t move_packets(int64_t now_ns)
{
    int64_t next_ns = now_ns + 1000000000;
    struct packet *p;
    for (struct link *l = links; l < links + links_n; l++)
        while ((p = arrived(&l->out, now_ns))) {
            struct link *to = receiver(p);
            if (to)
                travel(&to->in, p, p->at_ns + to->delay_ns);
            else
                free(p);
        }
    for (struct link *l = links; l < links + links_n; l++) {
        while ((p = arrived(&l->in, now_ns))) {
            (void)!write(l->fd, p->data, p->bytes); /* a full device loses packets, too */
            free(p);
        }
        if (l->out.first && l->out.first->at_ns < next_ns)
            next_ns = l->out.first->at_ns;
        if (l->in.first && l->in.first->at_ns < next_ns)
            next_ns = l->in.first->at_ns;
    }
    return next_ns;
}

static void read_packets(struct link *l, int64_t now_ns)
{
    static char data[1 << 16];
    ssize_t bytes;
    for (int n = 0; n < READS_MAX && (bytes = read(l->fd, data, sizeof data)) > 0; n++)
        if ((size_t)bytes >= sizeof(struct ip) && data[0] >> 4 == 4)
            leave(l, data, (size_t)bytes, now_ns);
}

static void change_link(void)
{
    char text[256];
    int i;
    long long delay_us, jitter_us, loss_ppm, kbit;
    if (!fgets(text, sizeof text, stdin))
        exit(0);
    if (sscanf(text, "%d %lld %lld %lld %lld", &i, &delay_us, &jitter_us, &loss_ppm, &kbit) != 5 ||
        i < 0 || i >= links_n)
        errx(2, "%s", text);
    links[i].delay_ns = delay_us * 1000;
    links[i].jitter_ns = jitter_us * 1000;
    links[i].loss_ppm = loss_ppm;
    links[i].kbit = kbit;
}

static int open_device(const char *namespace)
{
    char path[128];
    struct ifreq request = {.ifr_name = "link0", .ifr_flags = IFF_TUN | IFF_NO_PI};
    snprintf(path, sizeof path, "/run/netns/%s", namespace);
    int there = open(path, O_RDONLY);
    if (there < 0 || setns(there, CLONE_NEWNET) != 0)
        err(1, "%s", path);
    close(there);
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0)
        err(1, "/dev/net/tun");
    return fd;
}

int main(int argc, char **argv)
{
    struct pollfd fds[LINKS_MAX + 1] = {{.fd = STDIN_FILENO, .events = POLLIN}};
    if (argc < 2 || argc > LINKS_MAX + 1)
        errx(2, "how many links?");
    for (; links_n < argc - 1; links_n++) {
        struct link *l = &links[links_n];
        char *address = strchr(argv[links_n + 1], '=');
        if (!address)
            errx(2, "%s: NAMESPACE=ADDRESS", argv[links_n + 1]);
        *address++ = '\0';
        *l = (struct link){.fd = open_device(argv[links_n + 1]), .address = inet_addr(address)};
        l->out.end = &l->out.first;
        l->in.end = &l->in.first;
        fds[links_n + 1] = (struct pollfd){.fd = l->fd, .events = POLLIN};
    }
    setvbuf(stdin, NULL, _IONBF, 0); /* poll() sees what is not read yet */
    prctl(PR_SET_TIMERSLACK, 1);
    puts("ready");
    fflush(stdout);
    for (;;) {
        int64_t now_ns = clock_ns(), wait_ns = move_packets(now_ns) - now_ns;
        struct timespec t = {.tv_nsec = wait_ns > 999999999 ? 999999999 : wait_ns};
        if (ppoll(fds, (nfds_t)links_n + 1, &t, NULL) <= 0)
            continue;
        now_ns = clock_ns();
        for (int i = 0; i < links_n; i++)
            if (fds[i + 1].revents)
                read_packets(&links[i], now_ns);
        if (fds[0].revents)
            change_link();
    }
}
