// SPDX-License-Identifier: MIT
// The script of the status page. The types list only those fields of the JSON that the page reads.

/**
 * GET /status
 * @typedef {{name: string, endpoint: string, state: string, cause?: string, since_us: number,
 *     rtt_us: number, queue_messages: number, inflight: number, acked: number, refused: number,
 *     unknown: number, never_sent: number}} Peer
 * @typedef {{name: string, role: string, match_index: number, catch_up_percent: number}} Member
 * @typedef {{name: string, leader: string, term: number, last_index: number, commit_index: number,
 *     disk_bytes: number, sync_p99_us: number, members: Member[], uses_core: boolean,
 *     shards: number, shards_unavailable: number, shards_held: number, shards_led: number,
 *     shard_map: string, condition: string, condition_s: number, can: number}} Log
 * @typedef {{from: string, source: string, to: Record<string, string>}} MatrixRow
 * @typedef {{from: string, to: string, cause?: string}} Link
 * @typedef {{name: string, incarnation: string, uptime_us: number, peers: Peer[], logs: Log[],
 *     counters: Record<string, number>, matrix: MatrixRow[], broken_links: Link[],
 *     fix_first?: Link, numbers: {name: string, help: string, value: number}[]}} Status
 *
 * GET /health
 * @typedef {{code: string, log: string, text: string, remedy: string,
 *     needs_person: boolean}} Problem
 * @typedef {{verdict: keyof typeof VERDICT_STATES, summary: string, may_fail: number,
 *     problems: Problem[]}} Report
 *
 * GET /services
 * @typedef {Record<(typeof COUNTERS)[number], number>} Counters
 * @typedef {Counters & {name: string, kind: string, overdue: number, pending: number, due: number,
 *     late_us: number, running: number, failing: number, waiting: number,
 *     suspended: number}} FunctionRow
 * @typedef {{name: string, leader: string, paused: boolean, functions: FunctionRow[]}} Service
 * @typedef {{name: string, incarnation: string, uptime_us: number, services: Service[]}} Replica
 *
 * GET /events
 * @typedef {{at_us: number, level: string, id: string, text: string}} LogLine
 *
 * POST /send
 * @typedef {{name: string, outcome: string, rtt_us?: number, why?: string,
 *     reply?: string}} Delivery
 * @typedef {{ok: boolean, elapsed_us: number, error?: {message: string, hint: string},
 *     quorum?: {have: number, of: number}, peers?: Delivery[], index?: number, reply?: string,
 *     reply_base64?: string, reply_lost?: boolean}} Receipt
 */

const POLL_MS = 1000;
/* Longer than a health report takes, because the reports of other tabs may occupy all of the
 * browser's connections to the replica meanwhile. */
const STATUS_TIMEOUT_MS = 5000;
const REPORT_TIMEOUT_MS = 10_000;
const SEND_TIMEOUT_MS = 30_000;
const HISTORY = 90;
const RECEIPTS = 4;
const ALL = "?"; // no replica can have this name, or the next one
const ORDERED = "?ordered=1";
const EVENTS = 100;
const GRAPH_MAX = 16;
const LABEL_COLUMNS = 16;
const WORDS_MAX = 5;
const MATRIX_HEAD_COLUMNS = 30;
const MATRIX_MAX = 64;
const HEADER_LOGS_MAX = 3;
/* The bits of `can`, from the lowest. */
const ABILITIES = ["vote", "store", "apply", "execute", "serve"];
/** @type {Record<string, string>} */
const MARKS = {
    up: "✓",
    self: "–",
    down: "✕",
    absent: "✕",
    suspect: "~",
    closing: "…",
    connecting: "…",
};
/**
 * The letters of `shard_map`, the worst first.
 * @type {Record<string, string>}
 */
const SHARD_STATES = {
    u: "unavailable",
    i: "impaired at some replica",
    d: "with too few members",
    s: "waiting for disk space",
    m: "moving",
    o: "healthy",
};

/** @param {string} id of an element that exists */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
const messageField = /** @type {HTMLInputElement} */ (byId("message"));
const toField = /** @type {HTMLSelectElement} */ (byId("to"));

/**
 * Every text from the replica becomes a text node: none is read as HTML.
 * @param {string} name
 * @param {Record<string, string | number | undefined>} attributes
 * @param {...(Node | string)} children
 */
function make(name, attributes = {}, ...children) {
    const drawn = ["svg", "g", "line", "circle", "text", "tspan", "path"].includes(name);
    const element = drawn
        ? document.createElementNS("http://www.w3.org/2000/svg", name)
        : document.createElement(name);
    for (const [key, value] of Object.entries(attributes))
        if (value !== undefined) element.setAttribute(key, String(value));
    element.append(...children);
    return element;
}

/**
 * @param {string} state
 * @param {string} text
 * @param {string} [title]
 */
const tag = (state, text, title) =>
    make("span", { class: "tag", "data-state": state, title }, text);

/**
 * `heads` holds [text, class] for each column. The first cell of each row is a header too.
 * @param {string} id
 * @param {string[][]} heads
 * @param {(Node | string)[][]} rows
 */
function table(id, heads, rows) {
    /** @type {(cells: (Node | string)[], kind: string) => Element} */
    const row = (cells, kind) =>
        make(
            "tr",
            {},
            ...cells.map((cell, i) => make(i ? kind : "th", { class: heads[i][1] }, cell)),
        );
    byId(id).replaceChildren(
        make(
            "thead",
            {},
            row(
                heads.map(([text]) => text),
                "th",
            ),
        ),
        make("tbody", {}, ...rows.map((cells) => row(cells, "td"))),
    );
}

/** @param {number} us */
function duration(us) {
    if (us < 1000) return `${us} µs`;
    if (us < 1e6) return `${(us / 1e3).toFixed(us < 1e4 ? 1 : 0)} ms`;
    const s = Math.floor(us / 1e6);
    const m = Math.floor(s / 60);
    const h = Math.floor(m / 60);
    const d = Math.floor(h / 24);
    if (d) return `${d} d ${h % 24} h`;
    if (h) return `${h} h ${m % 60} min`;
    if (m) return `${m} min ${s % 60} s`;
    return `${s} s`;
}

/** @param {Date} date */
const clock = (date) => date.toTimeString().slice(0, 8);

/** @param {number} n */
function count(n) {
    if (n >= 1e6) return `${(n / 1e6).toFixed(1)} M`;
    if (n >= 1e4) return `${(n / 1e3).toFixed(1)} k`;
    return `${Math.round(n)}`;
}

/* ---- rates between two polls ---- */

/** @typedef {{delivered: number, broadcasts: number, appends: number, rtt: number,
 *     peers: number[], numbers: number[]}} Rates */

/** @type {{at: number, status: Status} | undefined} */
let before;
/** @type {Rates[]} */
let history = [];

/** @param {Status} status */
function rates(status) {
    const now = performance.now();
    const old = before?.status.incarnation === status.incarnation ? before : undefined;
    /** @param {(status: Status) => number | undefined} read undefined if the counter is missing */
    const rate = (read) => {
        const was = old && read(old.status);
        if (!old || was === undefined) return 0;
        return (Math.max(0, (read(status) ?? 0) - was) * 1000) / (now - old.at);
    };
    /* Peers, logs and numbers come and go between two polls, so they are matched by name. */
    /** @type {<T extends {name: string}>(list: T[], name: string) => T | undefined} */
    const named = (list, name) => list.find((each) => each.name === name);
    /** @param {Peer} [peer] */
    const answered = (peer) => peer && peer.acked + peer.refused;
    const result = {
        delivered: rate((s) => s.counters.delivered),
        broadcasts: rate((s) => s.counters.broadcasts + s.counters.requests),
        appends: status.logs.reduce(
            (n, { name }) => n + rate((s) => named(s.logs, name)?.commit_index),
            0,
        ),
        rtt: Math.max(0, ...status.peers.filter((p) => p.state === "up").map((p) => p.rtt_us)),
        peers: status.peers.map(({ name }) => rate((s) => answered(named(s.peers, name)))),
        numbers: status.numbers.map(({ name }) => rate((s) => named(s.numbers, name)?.value)),
    };
    if (!old) history = [];
    before = { at: now, status };
    history.push(result);
    history = history.slice(-HISTORY);
    return result;
}

/* ---- drawing ---- */

/* The page judges no replica. Its verdicts are the health report, and each log's `condition`. */

/** @param {{state: string}} peer */
const isReached = (peer) => peer.state === "up" || peer.state === "self";
/** @param {Log} log */
const abilitiesIn = (log) => ABILITIES.filter((_, bit) => log.can & (1 << bit));
/** @param {Log} log */
const isFit = (log) => log.condition === "fit";

/** @param {Log} log */
function conditionTag(log) {
    let state = abilitiesIn(log).includes("serve") ? "warn" : "error";
    if (isFit(log)) state = "ok";
    return tag(state, log.condition.replaceAll("_", " "));
}

/**
 * Replaces the line about this replica's connections.
 * @param {string} text
 * @param {string} title of the tab
 * @param {string} state
 */
function drawHeadline(text, title, state) {
    byId("health").dataset.state = state;
    if (byId("health").textContent !== text) byId("health").textContent = text;
    document.title = title;
}

/** @param {Status} status */
function drawHeader(status) {
    const reached = `${status.peers.filter(isReached).length}/${status.peers.length}`;
    byId("name").textContent = status.name;
    byId("uptime").textContent = `up ${duration(status.uptime_us)}`;
    drawHeadline(`${reached} replicas reached`, `${reached} ${status.name}`, "plain");
}

/** @param {Log} log */
function leaderText(log) {
    if (log.shards) return `${log.shards - log.shards_unavailable}/${log.shards} shards available`;
    /* A replica that applies nothing, such as a witness, is not told when the leader changes. */
    if (!log.leader || (isFit(log) && !abilitiesIn(log).includes("apply"))) return "";
    return `${log.leader} leads in term ${log.term}`;
}

/** @param {Status} status */
function drawLeaders({ logs }) {
    const hindered = logs.filter((log) => !isFit(log));
    const shown = logs.length > HEADER_LOGS_MAX ? hindered.slice(0, HEADER_LOGS_MAX) : logs;
    const parts = shown
        .filter((log) => leaderText(log) || !isFit(log))
        .map((log) =>
            make(
                "span",
                {},
                log.name && `${log.name}: `,
                leaderText(log),
                " ",
                isFit(log) ? "" : conditionTag(log),
            ),
        );
    if (logs.length > HEADER_LOGS_MAX)
        parts.unshift(
            make("span", {}, `fit in ${logs.length - hindered.length}/${logs.length} logs`),
        );
    byId("leader").hidden = parts.length === 0;
    byId("leader").replaceChildren(...parts);
}

const VERDICT_STATES = { healthy: "ok", degraded: "warn", unavailable: "error" };

/**
 * The library has diagnosed the installation. The page only shows its report.
 * @param {Report} report
 */
function drawReport(report) {
    const place = byId("report");
    const drawn = JSON.stringify(report);
    /* A screen reader announces every change, and a selected remedy would be lost. */
    if (place.dataset.drawn === drawn) return;
    place.dataset.drawn = drawn;
    place.dataset.state = VERDICT_STATES[report.verdict];
    place.hidden = false;
    const n = report.may_fail;
    const spare = n ? `${n} machine${n > 1 ? "s" : ""} may fail` : "no spare machine";
    byId("verdict").textContent =
        report.verdict + (report.verdict === "unavailable" ? "" : `, ${spare}`);
    byId("problem").textContent = report.summary;
    byId("problems").replaceChildren(
        ...report.problems.map((problem) =>
            make(
                "li",
                { "data-code": problem.code },
                make("b", {}, problem.log ? `${problem.log}: ${problem.text}` : problem.text),
                " ",
                problem.needs_person ? tag("error", "needs a person") : "",
                make("div", { class: "soft" }, `${problem.remedy} (${problem.code})`),
            ),
        ),
    );
}

/** @param {string} why */
function drawMissingReport(why) {
    const place = byId("report");
    if (place.dataset.drawn === why) return;
    Object.assign(place.dataset, { drawn: why, state: "unknown" });
    place.hidden = false;
    byId("verdict").textContent = "no health report";
    byId("problem").textContent = why;
    byId("problems").replaceChildren();
}

/**
 * A pair is as good as its worse direction.
 * @param {Record<string, Record<string, string>>} to
 * @param {string} a
 * @param {string} b
 */
function pairState(to, a, b) {
    const states = [
        to[a]?.[b],
        to[b]?.[a],
    ]; /* a reload may come between the peers and the matrix */
    for (const bad of ["down", "absent", "suspect", "closing", "connecting"])
        if (states.includes(bad)) return bad === "absent" ? "down" : bad;
    return states.includes("up") ? "up" : "unknown";
}

/**
 * Splits a name into the lines of its label, if possible after a separator.
 * @param {string} name
 */
function labelLines(name) {
    const most = `.{1,${LABEL_COLUMNS}}`;
    return name.match(new RegExp(`${most}$|.{4,${LABEL_COLUMNS - 1}}[-_.]|${most}`, "g")) ?? [name];
}

/** @param {Status} status */
function drawGraph(status) {
    const names = status.peers.map((p) => p.name);
    const graph = /** @type {SVGSVGElement} */ (document.querySelector("#graph"));
    byId("mesh").hidden = names.length > GRAPH_MAX;
    byId("connectivity").classList.toggle("wide", names.length > GRAPH_MAX);
    if (names.length > GRAPH_MAX) return;
    const to = Object.fromEntries(status.matrix.map((row) => [row.from, row.to]));
    const aside = names.length > 4; /* the labels are beside the circles */
    const linesMax = Math.max(...names.map((name) => labelLines(name).length));
    const height = Math.max(88, aside ? 4 * names.length * (linesMax + 1) : 0);
    const place = names.map((_, i) => {
        const angle = (i / names.length - 0.25) * 2 * Math.PI;
        return [118 * Math.cos(angle), height * Math.sin(angle)];
    });
    /** @type {Element[]} */
    const parts = [];
    names.forEach((a, i) =>
        names.slice(0, i).forEach((b, k) => {
            const [x1, y1] = place[i];
            const [x2, y2] = place[k];
            parts.push(make("line", { x1, y1, x2, y2, "data-state": pairState(to, a, b) }));
        }),
    );
    status.peers.forEach((peer, i) => {
        const [x, y] = place[i];
        const side = aside && Math.abs(x) > 1 ? Math.sign(x) : 0;
        const rows = labelLines(peer.name);
        const isAbove = !side && y < -height / 2;
        let line = y + 27; /* the first line of the name */
        if (side) line = y + 4 - 7 * (rows.length - 1);
        else if (isAbove) line = y - 17 - 14 * (rows.length - 1);
        const label = { x: x + side * 15, "text-anchor": ["end", "middle", "start"][side + 1] };
        const spans = rows.map((row, k) => make("tspan", { x: label.x, y: line + 14 * k }, row));
        const node = make(
            "g",
            {
                "data-replica": peer.name,
                "data-state": peer.state,
                class: peer.state === "self" ? "here" : undefined,
            },
            make("circle", { cx: x, cy: y, r: names.length > 8 ? 7 : 10 }),
            make("text", label, ...spans),
        );
        if (peer.cause && peer.state !== "up")
            node.append(
                make(
                    "text",
                    { ...label, y: line + 14 * (isAbove ? -1 : rows.length), class: "why" },
                    peer.cause,
                ),
            );
        parts.push(node);
    });
    graph.replaceChildren(...parts);
    /* The view contains all labels. It has room to spare, so that it rarely changes with them. */
    const box = graph.getBBox();
    const heights = place.map(([, y]) => y);
    const half = Math.max(aside ? 245 : 170, 4 - box.x, box.x + box.width + 4);
    const top = Math.min(Math.min(...heights) - 44, box.y - 4);
    const bottom = Math.max(Math.max(...heights) + 50, box.y + box.height + 4);
    graph.setAttribute("viewBox", `${-half} ${top} ${2 * half} ${bottom - top}`);
}

/**
 * In a large mesh gossip is too rare to fill the matrix: use `zmqnet status`.
 * @param {Status} status
 */
function drawMatrix(status) {
    const names = status.matrix.map((row) => row.from); /* the columns follow the rows */
    const few = names.length <= WORDS_MAX;
    byId("connectivity").hidden = names.length > MATRIX_MAX;
    if (names.length > MATRIX_MAX) return;
    const cause = Object.fromEntries(
        status.broken_links.map((link) => [`${link.from} ${link.to}`, link.cause]),
    );
    /** @type {(row: MatrixRow, name: string) => Element | string} */
    const cell = (row, name) => {
        const state = row.to[name] ?? "?";
        const why = cause[`${row.from} ${name}`];
        let title = `${row.from} → ${name}: ${state}`;
        if (why) title += `; ${why}`;
        if (state === "self") return "–";
        return tag(state, few ? state : (MARKS[state] ?? "?"), title);
    };
    /* Long names would push the last columns out of sight, so numbers stand for them. */
    const isNumbered = names.join("").length > MATRIX_HEAD_COLUMNS;
    table(
        "matrix",
        [["from"], ...names.map((name, i) => [isNumbered ? `${i + 1}` : name])],
        status.matrix.map((row, i) => [
            make(
                "span",
                {},
                isNumbered ? make("span", { class: "soft" }, `${i + 1}\u00a0`) : "",
                row.from,
            ),
            ...names.map((name) => cell(row, name)),
        ]),
    );
    const link = status.fix_first;
    const silent = status.matrix.some((row) => row.from === link?.to && row.source === "none");
    let advice = "";
    if (link && silent) advice = `fix first: ${link.to}`;
    else if (link) advice = `fix first: ${link.from} → ${link.to}`;
    byId("fix").textContent = advice;
}

/** @param {number[]} values */
function sparkline(values) {
    const top = Math.max(...values, 1e-9) * 1.1;
    const points = values.map((value, i) => {
        const x = ((i + HISTORY - values.length) * 100) / (HISTORY - 1);
        const y = 30 - (value / top) * 30;
        return `${x},${y.toFixed(2)}`;
    });
    const first = points[0].split(",")[0];
    return make(
        "svg",
        {
            class: "spark",
            viewBox: "0 0 100 30",
            preserveAspectRatio: "none",
            "aria-hidden": "true",
        },
        make("path", { class: "area", d: `M${first},30 L${points.join(" ")} L100,30 Z` }),
        make("path", { d: `M${points.join(" ")}` }),
    );
}

/**
 * @param {Status} status
 * @param {Rates} rate
 */
function drawRates(status, rate) {
    /** @type {(title: string, value: string, read: (rates: Rates) => number) => Element} */
    const card = (title, value, read) =>
        make(
            "div",
            {},
            make("div", { class: "soft" }, title),
            make("b", {}, value),
            sparkline(history.map(read)),
        );
    byId("rates").replaceChildren(
        card("handled", `${count(rate.delivered)} /s`, (r) => r.delivered),
        card("calls made here", `${count(rate.broadcasts)} /s`, (r) => r.broadcasts),
        card("slowest round trip", rate.rtt ? duration(rate.rtt) : "–", (r) => r.rtt),
    );
    if (status.logs.length)
        byId("rates").append(card("appends", `${count(rate.appends)} /s`, (r) => r.appends));
}

/**
 * @param {Status} status
 * @param {Rates} rate
 */
function drawPeers(status, rate) {
    const peers = status.peers.filter((p) => p.state !== "self");
    /* In a long table, failing peers come first. */
    if (peers.length > GRAPH_MAX)
        peers.sort((a, b) => Number(a.state === "up") - Number(b.state === "up"));
    table(
        "peers",
        [
            ["replica"],
            ["state"],
            ["since", "soft narrow"],
            ["round trip", "number"],
            ["answers", "number"],
            ["waiting", "number narrow"],
            ["failed", "number"],
        ],
        peers.map((p) => [
            p.name,
            make(
                "span",
                {},
                tag(p.state, p.state, p.endpoint),
                make(
                    "span",
                    { class: "soft narrow" },
                    p.state !== "up" && p.cause ? ` ${p.cause}` : "",
                ),
            ),
            duration(p.since_us),
            p.state === "up" && p.rtt_us ? duration(p.rtt_us) : "–",
            `${count(rate.peers[status.peers.indexOf(p)])} /s`,
            count(p.queue_messages + p.inflight),
            count(p.refused + p.unknown + p.never_sent),
        ]),
    );
}

/** @param {Log} log */
function logFacts(log) {
    const disk = `${count(log.disk_bytes)}B on disk, sync p99 ${duration(log.sync_p99_us)}`;
    if (log.shards) return `${log.shards} shards, ${disk}`;
    return log.term ? `entry ${log.commit_index}, term ${log.term}, ${disk}` : "";
}

/** @param {Log} log */
function logCondition(log) {
    const lasting = isFit(log) || !log.condition_s ? "" : ` for ${duration(log.condition_s * 1e6)}`;
    const can = abilitiesIn(log).join(", ") || "do nothing";
    return make(
        "small",
        { class: "condition" },
        "this replica: ",
        conditionTag(log),
        `${lasting}, can ${can}`,
    );
}

/**
 * @param {Log} log
 * @param {Member} member
 * @param {Peer} [peer]
 */
function logRole(log, member, peer) {
    if (peer && !isReached(peer)) return tag(peer.state, peer.state);
    if (member.name === log.leader) return tag("up", "leader");
    return member.role === "learner" ? `learner, ${member.catch_up_percent} %` : member.role;
}

/**
 * @param {string} id
 * @param {Log} log
 * @param {Peer[]} peers
 */
function drawMembers(id, log, peers) {
    const last = Math.max(log.last_index, ...log.members.map((member) => member.match_index));
    byId(id).hidden = log.members.length === 0;
    table(
        id,
        [["replica"], ["role"], ["last entry on disk", "number"], ["entries behind", "number"]],
        log.members.map((member) => [
            member.name,
            logRole(
                log,
                member,
                peers.find((peer) => peer.name === member.name),
            ),
            `${member.match_index || "–"}`,
            member.match_index ? `${last - member.match_index}` : "–",
        ]),
    );
}

/**
 * A mark for each shard, in rows by their numbers.
 * @param {string} id
 * @param {Log} log
 */
function drawShards(id, log) {
    const place = byId(id);
    const drawn = `${log.name} ${log.shards_led} ${log.shard_map}`;
    if (place.dataset.drawn === drawn) return; /* or a tooltip would close with each poll */
    place.dataset.drawn = drawn;
    /** @type {(state: string, isHeld?: boolean, title?: string) => Element} */
    const mark = (state, isHeld, title) =>
        make("span", { class: isHeld ? "shard held" : "shard", "data-shard": state, title });
    const states = [...log.shard_map.toLowerCase()];
    const marks = states.map((state, i) => {
        const isHeld = log.shard_map[i] !== state;
        const title = `${log.name}.${i}-of-${log.shards}: ${SHARD_STATES[state] ?? "?"}`;
        return mark(state, isHeld, isHeld ? `${title}, held here` : title);
    });
    const legend = Object.entries(SHARD_STATES).flatMap(([state, text]) => {
        const n = states.filter((each) => each === state).length;
        return n ? [make("li", {}, mark(state), `${n} ${text}`)] : [];
    });
    const here = `${log.shards_held} held here, ${log.shards_led} led here`;
    const map = make("div", { class: "map", "aria-hidden": "true" }, ...marks);
    map.style.setProperty("--columns", log.shards > 256 ? "64" : "32");
    place.replaceChildren(
        map,
        make("ul", { class: "legend" }, ...legend, make("li", {}, mark("o", true), here)),
    );
}

/** @param {Status} status */
function drawLogs(status) {
    const logs = status.logs;
    byId("log").hidden = logs.length === 0;
    /* The elements stay, and with them how far a table is scrolled. */
    const kinds = logs.map((log) => (log.shards ? "map" : "table")).join();
    if (byId("logs").dataset.kinds !== kinds)
        byId("logs").replaceChildren(
            ...logs.flatMap((log, i) => [
                make("h2", { id: `log-title-${i}` }),
                log.shards
                    ? make("div", { id: `log-shards-${i}` })
                    : make("div", { class: "scroll" }, make("table", { id: `log-members-${i}` })),
            ]),
        );
    byId("logs").dataset.kinds = kinds;
    logs.forEach((log, i) => {
        const title = log.name ? `Replicated log ${log.name} ` : "Replicated log ";
        byId(`log-title-${i}`).replaceChildren(
            title,
            make("small", {}, logFacts(log)),
            logCondition(log),
        );
        if (log.shards) drawShards(`log-shards-${i}`, log);
        else drawMembers(`log-members-${i}`, log, status.peers);
    });
}

/* ---- services ---- */

const RUN_KINDS = ["command", "query", "task"];
const WORK_KINDS = ["timer", "periodic", "task"];
const COUNTERS = /** @type {const} */ (["calls", "refusals", "failures", "duration_us"]);
/** @type {(service: Service, row: FunctionRow) => string} */
const keyOf = (service, row) => JSON.stringify([service.name, row.kind, row.name]);
/** @type {(read: (name: keyof Counters) => number) => Counters} */
const counters = (read) =>
    /** @type {Counters} */ (Object.fromEntries(COUNTERS.map((name) => [name, read(name)])));

/** @typedef {{replica: Replica, service: Service}} View */
/** @typedef {{uptime_us: number, rows: Map<string, {row: FunctionRow, rates: Counters}>}} Sample */
/** @typedef {{kind: string, name: string, total: Counters, rate: Counters, overdue: number}} Sum */

/** @type {Map<string, Sample>} by incarnation, so that a restart begins a new series */
let samples = new Map();

/**
 * Rates are taken for each replica by its own uptime, and are summed afterwards. A sum of
 * counters would jump whenever a replica stops or starts to answer.
 * @param {Replica} replica
 */
function sampleOf(replica) {
    const old = samples.get(replica.incarnation);
    if (old && replica.uptime_us <= old.uptime_us) return old; /* the server's cached answer */
    /** @type {Sample} */
    const sample = { uptime_us: replica.uptime_us, rows: new Map() };
    for (const service of replica.services)
        for (const row of service.functions) {
            const was = old?.rows.get(keyOf(service, row))?.row;
            const seconds = (replica.uptime_us - (old?.uptime_us ?? 0)) / 1e6;
            const rates = counters((name) => (was ? (row[name] - was[name]) / seconds : 0));
            sample.rows.set(keyOf(service, row), { row, rates });
        }
    return sample;
}

/** @param {View[]} views one for each replica that has opened the service */
function sumRuns(views) {
    /** @type {Map<string, Sum>} */
    const sums = new Map();
    for (const { replica, service } of views)
        for (const row of service.functions.filter((row) => RUN_KINDS.includes(row.kind))) {
            const key = keyOf(service, row);
            const rates = samples.get(replica.incarnation)?.rows.get(key)?.rates;
            const sum = sums.get(key);
            sums.set(key, {
                kind: row.kind,
                name: row.name,
                total: counters((name) => (sum?.total[name] ?? 0) + row[name]),
                rate: counters((name) => (sum?.rate[name] ?? 0) + (rates?.[name] ?? 0)),
                overdue: (sum?.overdue ?? 0) + row.overdue,
            });
        }
    return [...sums.values()];
}

/** @param {number} n */
const perSecond = (n) => `${n > 0 && n < 10 ? n.toFixed(1) : count(n)} /s`;
/** @type {(n: number, state: string) => Element | string} */
const alarm = (n, state) => (n ? tag(state, count(n)) : "0");

/**
 * @param {string} id
 * @param {View[]} views
 */
function drawRuns(id, views) {
    /** @param {Sum} sum */
    const order = (sum) => RUN_KINDS.indexOf(sum.kind);
    table(
        id,
        [
            ["function"],
            ["kind", "soft narrow"],
            ["rate", "number"],
            ["failing now", "number"],
            ["mean time", "number narrow"],
            ["runs", "number narrow"],
            ["refused", "number narrow"],
            ["failed", "number"],
        ],
        sumRuns(views)
            .sort((a, b) => order(a) - order(b) || a.name.localeCompare(b.name))
            .map(({ name, kind, total, rate, overdue }) => [
                make("span", {}, name, " ", overdue ? tag("error", `${overdue} overdue`) : ""),
                kind,
                perSecond(rate.calls),
                rate.failures ? tag("error", perSecond(rate.failures)) : perSecond(0),
                total.calls ? duration(Math.round(total.duration_us / total.calls)) : "–",
                count(total.calls),
                count(total.refusals),
                alarm(total.failures, "warn"),
            ]),
    );
}

/**
 * Every member stores the same work, but a follower may lag, and a witness stores nothing.
 * @param {string} id
 * @param {View[]} views
 */
function drawBacklog(id, views) {
    const source =
        views.find(({ replica, service }) => service.leader === replica.name) ??
        views.find(({ service }) => service.functions.some((row) => row.pending)) ??
        views[0];
    const rows = source.service.functions.filter((row) => WORK_KINDS.includes(row.kind));
    byId(id).parentElement?.toggleAttribute("hidden", rows.length === 0);
    table(
        id,
        [
            ["backlog"],
            ["kind", "soft narrow"],
            ["pending", "number"],
            ["due", "number narrow"],
            ["late by", "number"],
            ["running", "number narrow"],
            ["failing", "number"],
            ["awaiting a release", "number narrow"],
            ["suspended", "number"],
        ],
        rows.map((row) => [
            row.name,
            row.kind,
            count(row.pending),
            count(row.due),
            row.late_us ? duration(row.late_us) : "–",
            count(row.running),
            alarm(row.failing, "warn"),
            alarm(row.waiting, "warn"),
            alarm(row.suspended, "error"),
        ]),
    );
}

/** @param {{replicas: Replica[]}} answer */
function drawServices({ replicas }) {
    samples = new Map(replicas.map((replica) => [replica.incarnation, sampleOf(replica)]));
    const all = replicas.flatMap((replica) =>
        replica.services.map((service) => ({ replica, service })),
    );
    const names = [...new Set(all.map(({ service }) => service.name))].sort();
    const place = byId("services");
    place.hidden = names.length === 0;
    /* The elements stay, and with them how far a table is scrolled. */
    if (place.children.length !== names.length)
        place.replaceChildren(
            ...names.map((_, i) =>
                make(
                    "div",
                    { class: "service" },
                    make("h2", { id: `service-title-${i}` }),
                    make("div", { class: "scroll" }, make("table", { id: `service-runs-${i}` })),
                    make("div", { class: "scroll" }, make("table", { id: `service-backlog-${i}` })),
                ),
            ),
        );
    names.forEach((name, i) => {
        const views = all.filter(({ service }) => service.name === name);
        const paused = views.filter(({ service }) => service.paused).map((v) => v.replica.name);
        const where = views.length > 1 ? `${views.length} replicas` : views[0].replica.name;
        byId(`service-title-${i}`).replaceChildren(
            `Service ${name} `,
            make("small", {}, `runs at ${where}, counted since each start `),
            paused.length ? tag("warn", `paused at ${paused.join(", ")}`) : "",
        );
        drawRuns(`service-runs-${i}`, views);
        drawBacklog(`service-backlog-${i}`, views);
    });
}

/**
 * What the program has set with zmqnet_http_number().
 * @param {Status} status
 * @param {Rates} rate
 */
function drawNumbers(status, rate) {
    byId("numbers").hidden = status.numbers.length === 0;
    table(
        "program",
        [["number"], ["", "soft"], ["value", "number"], ["rate", "number"]],
        status.numbers.map((number, i) => [
            number.name,
            number.help,
            number.value.toLocaleString("en"),
            number.name.endsWith("_total") ? `${count(rate.numbers[i])} /s` : "",
        ]),
    );
}

/** @param {Status} status */
function drawRecipients(status) {
    const choices = [[ALL, "to all"], ...status.peers.map(({ name }) => [name, `to ${name}`])];
    if (status.logs.some((log) => !log.shards)) choices.push([ORDERED, "to the log (ordered)"]);
    if (toField.dataset.drawn === choices.join()) return; /* or an open list would close */
    toField.dataset.drawn = choices.join();
    const chosen = toField.value;
    toField.replaceChildren(...choices.map(([value, text]) => make("option", { value }, text)));
    /* If the chosen replica is gone, this selects nothing, and the form asks for a recipient. */
    toField.value = chosen;
}

/** @param {Status} status */
function draw(status) {
    const rate = rates(status);
    drawHeader(status);
    drawLeaders(status);
    drawGraph(status);
    drawMatrix(status);
    drawRates(status, rate);
    drawPeers(status, rate);
    drawLogs(status);
    drawNumbers(status, rate);
    drawRecipients(status);
}

/* ---- events ---- */

/**
 * Repeated events about one peer are coalesced, so that they cannot push out their cause.
 * @param {LogLine} event
 */
export function drawEvent(event) {
    const list = byId("events");
    const key = event.id + (event.text.match(/peer=\S+/) ?? "");
    const last = [...list.querySelectorAll("li")].find(
        ({ dataset }) => dataset.id !== event.id || dataset.key === key,
    );
    const times = last?.dataset.key === key ? Number(last.dataset.times) + 1 : 1;
    if (times > 1) last?.remove();
    list.prepend(
        make(
            "li",
            { "data-id": event.id, "data-key": key, "data-times": times },
            make("span", { class: "soft" }, clock(new Date(event.at_us / 1000))),
            make(
                "b",
                { "data-state": event.level === "info" ? undefined : event.level },
                event.id,
                times > 1 ? ` × ${times}` : "",
            ),
            make("span", {}, event.text),
        ),
    );
    while (list.children.length > EVENTS) list.lastChild?.remove();
}

/* From log lines, so it includes elections from before this page was opened. */
const LEADERS = 5;
/** @type {string[]} */
let leaders = [];

/** @param {LogLine} event */
function drawElection(event) {
    /** @param {string} name */
    const field = (name) => event.text.match(new RegExp(`\\b${name}=(\\S+)`))?.[1];
    const where = field("log") ? ` of ${field("log")}` : "";
    const since = clock(new Date(event.at_us / 1000));
    leaders = [`${field("leader")} since ${since} (term ${field("term")}${where})`, ...leaders];
    leaders = leaders.slice(0, LEADERS);
    byId("leaders").textContent = `recent leaders: ${leaders.join("; ")}`;
}

/* ---- requests ---- */

/** A request has failed. Every other exception is a bug of this script. */
class RequestError extends Error {
    /**
     * @param {string} message
     * @param {number} [status] of the response, if there was one
     */
    constructor(message, status) {
        super(message);
        this.status = status;
    }

    get summary() {
        return this.status ? `error ${this.status}` : "no answer";
    }
}

/**
 * Awaits a step of the network.
 * @template T
 * @param {Promise<T>} step
 */
const received = (step) =>
    step.catch((error) => {
        const isLate = error.name === "TimeoutError" || error.name === "AbortError";
        throw new RequestError(isLate ? "the request has timed out" : "the connection has failed");
    });

/**
 * @param {string} path
 * @param {number} timeoutMs includes reading the body
 * @param {RequestInit} options
 */
function request(path, timeoutMs, options) {
    /* fetch() refuses a relative URL if the address of the page contains the password. */
    const url = new URL(path, location.origin + location.pathname);
    const signal = AbortSignal.timeout(timeoutMs);
    /* The cache would make the tabs wait for each other's requests. */
    return received(fetch(url, { ...options, signal, cache: "no-store" }));
}

/** @param {Response} response */
async function errorOf(response) {
    const isOurs = response.headers.get("Content-Type")?.startsWith("text/plain");
    const text = isOurs ? (await received(response.text())).trim() : response.statusText;
    return new RequestError(text, response.status);
}

/**
 * Returns the body of the response, or the failure.
 * @param {string} path
 * @param {number} timeoutMs
 * @param {HeadersInit} [headers]
 */
async function get(path, timeoutMs, headers) {
    try {
        const response = await request(path, timeoutMs, { headers });
        return response.ok ? await received(response.text()) : await errorOf(response);
    } catch (error) {
        if (error instanceof RequestError) return error;
        throw error;
    }
}

/** @param {unknown} error */
function drawFault(error) {
    byId("fault").hidden = false;
    const text = `The script of this page has failed. Reload the page. ${error}`;
    if (byId("fault").textContent !== text) byId("fault").textContent = text;
    document.title = "error in the page";
}
addEventListener("error", (event) => drawFault(event.error ?? event.message));
addEventListener("unhandledrejection", (event) => drawFault(event.reason));

/* ---- polling ---- */

/**
 * Runs `poll` for ever, also after it has thrown. Returns a function that ends the current pause.
 * @param {() => Promise<void>} poll
 * @param {() => number} slowdown
 */
function repeat(poll, slowdown = () => 1) {
    let wake = () => {};
    (async () => {
        for (;;) {
            await poll().catch(reportError);
            await new Promise((resolve) => {
                wake = () => resolve(undefined);
                setTimeout(resolve, POLL_MS * Math.max(document.hidden ? 5 : 1, slowdown()));
            });
        }
    })();
    document.addEventListener("visibilitychange", () => document.hidden || wake());
    return () => wake();
}

/** @type {Date | undefined} */
let lostSince;

async function pollStatus() {
    const answer = await get("status", STATUS_TIMEOUT_MS);
    document.body.classList.toggle("lost", answer instanceof RequestError);
    if (answer instanceof RequestError) {
        lostSince ??= new Date();
        const text = `${answer.summary} since ${clock(lostSince)}, trying again`;
        drawHeadline(answer.status ? `${text}: ${answer.message}` : text, answer.summary, "error");
        return;
    }
    if (lostSince) drawHeadline("", "zmqnet", "plain"); /* even if drawing fails */
    lostSince = undefined;
    draw(JSON.parse(answer));
}

/* Apart from the status, because the report may wait for a replica that does not answer. */
async function pollReport() {
    const report = await get("health", REPORT_TIMEOUT_MS);
    if (report instanceof RequestError) drawMissingReport(`${report.summary}: ${report.message}`);
    else drawReport(JSON.parse(report));

    const hasServices = before?.status.logs.some((log) => log.uses_core);
    const services = hasServices && (await get("services", REPORT_TIMEOUT_MS));
    drawServices(typeof services === "string" ? JSON.parse(services) : { replicas: [] });
}

let lastEventId = "0";

/* A browser makes only six connections to a host, so six tabs with an open stream of events would
 * block every other request. */
async function pollEvents() {
    const text = await get("events?follow=0", REPORT_TIMEOUT_MS, { "Last-Event-ID": lastEventId });
    if (text instanceof RequestError) return; /* pollStatus() tells the user */
    for (const line of text.split("\n").filter((line) => line.startsWith("data: "))) {
        const event = JSON.parse(line.slice("data: ".length));
        lastEventId = `${event.at_us}`;
        if (event.event === "state") wakeStatus();
        else drawEvent(event);
        if (event.id === "log.leader") drawElection(event);
    }
}

/* A large status is fetched less often: events tell what changes meanwhile. */
const wakeStatus = repeat(pollStatus, () => (before?.status.peers.length ?? 0) / 32);
repeat(pollReport);
repeat(pollEvents);

/* ---- sending ---- */

/** @param {Response} response */
async function* lines(response) {
    if (!response.body) return;
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let text = "";
    for (;;) {
        const chunk = await received(reader.read());
        if (chunk.done) return;
        const complete = (text + chunk.value).split("\n");
        text = complete.pop() ?? "";
        for (const line of complete) yield JSON.parse(line);
    }
}

/**
 * @param {Element} chips
 * @param {Delivery} delivery
 */
function showDelivery(chips, delivery) {
    const time = delivery.rtt_us === undefined ? "" : ` ${duration(delivery.rtt_us)}`;
    const more = delivery.why || delivery.reply || "";
    let text = `${delivery.name} ${delivery.outcome.replace("_", " ")}${time}`;
    if (more) text += `: ${more}`;
    const chip = tag(delivery.outcome, text);
    const place = make("li", { "data-name": delivery.name }, chip);
    const old = [...chips.querySelectorAll("li")].find(
        (item) => item.dataset.name === delivery.name,
    );
    if (old) old.replaceWith(place);
    else chips.append(place);
}

/** @param {Receipt} answer */
function outcomeOf(answer) {
    const { quorum, error } = answer;
    /* The chips of the deliveries explain a failure. */
    if (quorum && answer.peers?.length)
        return `${quorum.have}/${quorum.of} in ${duration(answer.elapsed_us)}`;
    if (error) return error.hint ? `${error.message}; ${error.hint}` : error.message;
    const entry = `entry ${answer.index} in ${duration(answer.elapsed_us)}`;
    if (answer.reply_lost) return `${entry}, but its reply was lost`;
    if (answer.reply_base64) return `${entry}, in base64: ${answer.reply_base64}`;
    return answer.reply ? `${entry}: ${answer.reply}` : entry;
}

/**
 * Shows each delivery as it arrives, and returns the receipt.
 * @param {string} message
 * @param {string} to
 * @param {Element} chips
 * @returns {Promise<Receipt>}
 */
async function post(message, to, chips) {
    const query = to === ALL || to === ORDERED ? to : `?to=${encodeURIComponent(to)}`;
    const response = await request("send" + query, SEND_TIMEOUT_MS, {
        method: "POST",
        body: message,
        headers: { Accept: "application/x-ndjson" },
    });
    if (!response.headers.get("Content-Type")?.includes("json")) throw await errorOf(response);
    for await (const line of lines(response)) {
        if (!line.name) return line;
        showDelivery(chips, line);
    }
    throw new RequestError("the response has ended before the receipt");
}

/**
 * @param {string} message
 * @param {string} to
 */
async function send(message, to) {
    const result = make("span", { class: "soft" }, "sending…");
    const chips = make("ul");
    for (const { name } of before?.status.peers ?? [])
        if (to === ALL || to === name)
            chips.append(make("li", { "data-name": name }, tag("pending", `${name} …`)));
    const title = make("p", {}, make("b", {}, message), " ", result);
    byId("receipts").prepend(make("div", { class: "receipt" }, title, chips));
    while (byId("receipts").children.length > RECEIPTS) byId("receipts").lastChild?.remove();

    let isKnown = false;
    try {
        const receipt = await post(message, to, chips);
        for (const delivery of receipt.peers ?? []) showDelivery(chips, delivery);
        result.textContent = outcomeOf(receipt);
        result.dataset.state = receipt.ok ? "ok" : "error";
        isKnown = true;
    } catch (error) {
        result.dataset.state = "error";
        result.textContent = "the outcome is unknown";
        if (!(error instanceof RequestError)) throw error;
        /* A proxy may answer with 5xx after it has forwarded the message. */
        isKnown = Math.floor((error.status ?? 0) / 100) === 4;
        const outcome = isKnown ? "not sent" : `${error.summary}, so the outcome is unknown`;
        result.textContent = `${outcome}: ${error.message}`;
    } finally {
        for (const chip of chips.querySelectorAll("li")) {
            if (!chip.querySelector("[data-state=pending]")) continue;
            if (isKnown) chip.remove();
            else showDelivery(chips, { name: chip.dataset.name ?? "", outcome: "unknown" });
        }
    }
}

byId("send").addEventListener("submit", (event) => {
    event.preventDefault();
    send(messageField.value, toField.value);
    messageField.select();
});
