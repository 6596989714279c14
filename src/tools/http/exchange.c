/* SPDX-License-Identifier: MIT */
/* What all handlers share: reading the request, and sending the response. */
#include "tools/http/exchange.h"

#include "tools/text/problem.h"

/* The files of the status page, from scripts/generate/embed. */
extern const unsigned char zn_http_page_html[], zn_http_page_css[], zn_http_page_js[];
extern const size_t zn_http_page_html_bytes, zn_http_page_css_bytes, zn_http_page_js_bytes;

const char *zn_http_header(const struct zn_http_exchange *x, const char *name)
{
    return MHD_lookup_connection_value(x->connection, MHD_HEADER_KIND, name);
}

zmqnet_peers *zn_http_peers(struct zmqnet_http *h)
{
    zn_http_lock_node(h);
    zmqnet_peers *peers = h->node != NULL ? zmqnet_node_peers(h->node) : NULL;
    zn_http_unlock_node(h);
    return peers;
}

/* ---- responses ---- */

static enum MHD_Result respond(struct zn_http_exchange *x, unsigned status, const char *type,
                               const void *text, size_t n, enum MHD_ResponseMemoryMode mode)
{
    struct MHD_Response *r = MHD_create_response_from_buffer(n, (void *)text, mode);
    if (r == NULL)
        return MHD_NO;
    MHD_add_response_header(r, "Content-Type", type);
    MHD_add_response_header(r, "Cache-Control", "no-store");
    MHD_add_response_header(r, "X-Content-Type-Options", "nosniff");
    if (status == MHD_HTTP_UNAUTHORIZED)
        MHD_add_response_header(r, "WWW-Authenticate", "Basic realm=\"zmqnet\", charset=\"UTF-8\"");
    if (x->route != NULL && x->route->is_public)
        MHD_add_response_header(r, "Allow", "GET, HEAD, OPTIONS");
    else if (x->route != NULL && status == MHD_HTTP_METHOD_NOT_ALLOWED)
        MHD_add_response_header(r, "Allow", x->route->method);
    if (status == MHD_HTTP_SERVICE_UNAVAILABLE)
        MHD_add_response_header(r, "Retry-After", "1");
    if (text == zn_http_page_html)
        MHD_add_response_header(
            r, "Content-Security-Policy",
            "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; "
            "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'");
    enum MHD_Result queued = MHD_queue_response(x->connection, status, r);
    MHD_destroy_response(r);
    return queued;
}

enum MHD_Result zn_http_respond(struct zn_http_exchange *x, unsigned status, const char *type,
                                struct zn_text *text)
{
    enum MHD_Result queued = MHD_NO;
    if (!text->failed)
        queued = respond(x, status, type, text->bytes, text->n, MHD_RESPMEM_MUST_COPY);
    zn_text_free(text);
    return queued;
}

enum MHD_Result zn_http_respond_line(struct zn_http_exchange *x, unsigned status, const char *line)
{
    struct zn_text text = {0};
    zn_text_printf(&text, "%s\n", line);
    return zn_http_respond(x, status, "text/plain; charset=utf-8", &text);
}

unsigned zn_http_status_of(int rc)
{
    if (rc == 0)
        return MHD_HTTP_OK;
    if (rc == ZMQNET_ETOOBIG)
        return MHD_HTTP_CONTENT_TOO_LARGE;
    return zn_problem_http(zn_problem_kind_of(rc));
}

enum MHD_Result zn_http_respond_page(struct zn_http_exchange *x)
{
    return respond(x, MHD_HTTP_OK, "text/html; charset=utf-8", zn_http_page_html,
                   zn_http_page_html_bytes, MHD_RESPMEM_PERSISTENT);
}

enum MHD_Result zn_http_respond_style(struct zn_http_exchange *x)
{
    return respond(x, MHD_HTTP_OK, "text/css; charset=utf-8", zn_http_page_css,
                   zn_http_page_css_bytes, MHD_RESPMEM_PERSISTENT);
}

enum MHD_Result zn_http_respond_script(struct zn_http_exchange *x)
{
    return respond(x, MHD_HTTP_OK, "text/javascript; charset=utf-8", zn_http_page_js,
                   zn_http_page_js_bytes, MHD_RESPMEM_PERSISTENT);
}
