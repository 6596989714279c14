// SPDX-License-Identifier: MIT
// The administrator's page. Text from the server always becomes a text node, and never HTML.

/**
 * @typedef {{ code: string, machine: string, text: string, needs_person: boolean,
 *     action: string, fallback: string }} Problem
 * @typedef {{ verdict: string, summary: string, may_fail: number, problems: Problem[],
 *     members: Record<string, { is_up: boolean, is_ready: boolean }>, machine: string,
 *     wait_seconds: number | null, audit_rows: number | null }} Health
 * @typedef {{ path: string, time: string, size: number, is_before_upgrade: boolean,
 *     is_foreign: boolean }} Backup
 * @typedef {() => Promise<string>} Action  returns the notice to show
 * @typedef {string | Node} Content
 */

const POLL_MS = 3000;
const ANSWER_MS = 8000; // the health takes up to 4 s while another machine hangs
const TOKEN_MS = 3600_000;

const SILENT = "This machine does not answer.";
const UNKNOWN = `${SILENT} The change may have been made, so check before you repeat it.`;
const ALONE =
    "All other machines must then join again. Make sure that lost machines are switched off.";

// ---- elements ----

const $ = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const when = (/** @type {string} */ time) => new Date(time).toLocaleString();
const token = /** @type {HTMLInputElement} */ ($("token"));

/** @param {string} tag @param {Content[]} children */
function element(tag, ...children) {
    const made = document.createElement(tag);
    made.append(...children);
    return made;
}

/** @param {(Content | Content[])[]} cells */
const row = (...cells) => element("tr", ...cells.map((cell) => element("td", ...[cell].flat())));

/** @param {string} label @param {Action} action */
const button = (label, action) =>
    Object.assign(element("button", label), { onclick: () => run(action) });

/**
 * A screen reader would repeat a text that is set again.
 * @param {string} id @param {string} text
 */
function setText(id, text) {
    if ($(id).textContent !== text) $(id).textContent = text;
}

/**
 * Shows a row for each key. Replaces only the cells that have changed, because a button that is
 * replaced loses the keyboard's focus, and a click that has begun.
 * @param {string} id @param {[string, HTMLElement][]} rows
 */
function fill(id, rows) {
    const wanted = new Map(rows);
    const kept = new Map();
    for (const shown of [...$(id).children]) {
        const key = shown.getAttribute("data-key") ?? "";
        if (wanted.has(key)) kept.set(key, shown);
        else shown.remove();
    }
    for (const [position, [key, fresh]] of [...wanted].entries()) {
        fresh.setAttribute("data-key", key);
        const shown = kept.get(key) ?? fresh;
        for (const [i, cell] of [...fresh.children].entries())
            if (!cell.isEqualNode(shown.children[i])) shown.children[i].replaceWith(cell);
        const there = $(id).children[position] ?? null;
        if (there !== shown) $(id).insertBefore(shown, there);
    }
}

let noticeTimer = 0;

/** A notice stays long enough to be read, unless it `lasts`. @param {string} text */
function notify(text, lasts = false) {
    clearTimeout(noticeTimer);
    $("notice").textContent = text;
    if (text && !lasts) noticeTimer = setTimeout(() => notify(""), 10_000 + 100 * text.length);
}

// ---- requests ----

/**
 * A POST has no timeout, because a recovery may take long.
 * @param {string} path @param {object} [body]
 */
async function ask(path, body) {
    const password = sessionStorage.getItem("password");
    let response, text;
    try {
        response = await fetch(`admin/${path}`, {
            method: body ? "POST" : "GET",
            headers: {
                Authorization: `Bearer ${encodeURIComponent(password ?? "")}`,
                "Content-Type": "application/json",
            },
            body: body && JSON.stringify(body),
            cache: "no-store",
            signal: body ? null : AbortSignal.timeout(ANSWER_MS),
        });
        text = await response.text();
    } catch (cause) {
        throw new Error(body ? UNKNOWN : SILENT, { cause });
    }
    // A proxy reports a dead machine with a page of its own.
    if (response.headers.get("Content-Type") !== "application/json")
        throw new Error(body ? UNKNOWN : SILENT);
    if (response.status === 401 && password === sessionStorage.getItem("password")) {
        if (!$("main").hidden) notify("The password has changed. Log in again.", true);
        sessionStorage.removeItem("password");
        showMain(false);
    }
    if (!response.ok) throw new Error(JSON.parse(text).detail);
    return JSON.parse(text);
}

/** @type {Action | undefined} */
let pending;

/** @param {Action | undefined} action */
function setPending(action) {
    pending = action;
    $("main").ariaBusy = String(Boolean(action));
}

/** Runs one action at a time. @param {Action} action */
async function run(action) {
    if (pending) return;
    setPending(action);
    notify("Working…", true);
    const notice = await action().catch((error) => error.message);
    if (pending === action) setPending(undefined);
    if (!pending) notify(notice);
    refreshAll();
}

/** @param {string} path @param {object} body @param {string} [question] */
async function post(path, body = {}, question) {
    if (question && !confirm(question)) return "";
    return (await ask(path, body))?.text ?? "Done.";
}

// ---- actions ----

const remove = (/** @type {string} */ name) => post("remove", { name }, `Remove ${name}?`);
const recover = () => post("recover", {}, `The latest changes may be lost. ${ALONE}`);
const resetClock = () => post("reset-clock");

/** @type {string[]} */
let machinesBeforeToken = [];

async function invite() {
    const { members } = await ask("health"); // the page may not have heard of the last join yet
    const value = await ask("invite", {});
    machinesBeforeToken = Object.keys(members);
    Object.assign(token, { value, hidden: false });
    token.focus();
    token.select();
    setTimeout(() => token.value === value && forgetToken(), TOKEN_MS);
    return "Within an hour, paste this token into “Join” at the new machine. Keep it secret.";
}

function forgetToken() {
    Object.assign(token, { value: "", hidden: true });
}

/** @param {Backup} backup */
function restore({ path, time, is_foreign }) {
    const loss = is_foreign
        ? "This backup is of ANOTHER INSTALLATION, for example from before this machine joined. " +
          "It has none of your present licences, and restoring it replaces all of them."
        : `All changes after ${when(time)} will be lost.`;
    return post("restore", { path, accept_foreign: is_foreign }, `${loss} ${ALONE}`);
}

/** @param {Backup} backup */
async function undelete({ path }) {
    const products = await ask("undelete", { path });
    return products.length
        ? `Brought back: ${products.join(", ")}.`
        : "No licence of that backup is missing.";
}

// ---- the health ----

/** A button that leads to a form. @param {string} label @param {string} selector */
const goTo = (label, selector) =>
    Object.assign(element("button", label), {
        onclick: () => /** @type {HTMLElement?} */ (document.querySelector(selector))?.focus(),
    });

/**
 * The customer's words for the actions of the health report. `name` is the problem's machine.
 * @type {Record<string, (name: string) => Content[]>}
 */
const ADVICE = {
    wait: () => [],
    fix_causes: () => [], // the other problems have the advice
    set_up: () => [], // the page shows the three choices
    start: (name) => [`Start ${name}. If its address has changed, use “Find machines”.`],
    restart: (name) => [`Restart ${name}.`],
    stop: (name) => [`Switch ${name} off.`],
    stop_clone: () => ["Switch the copy off."],
    upgrade: (name) => [`Install the new version on ${name}.`],
    correct_release: () => ["Install the previous version again, and contact support."],
    replace: (name) => [
        `Remove ${name}, and add a new machine.`,
        button(`Remove ${name}`, () => remove(name)),
    ],
    join: (name) => [
        `Use “Add a machine” at a working machine, and paste the token into “Join” at ${name}.`,
    ],
    meet: () => ["Enter the machines' new addresses.", goTo("Enter addresses", "#meet input")],
    recover: () => ["Continue with this machine alone.", button("Recover", recover)],
    restore: () => ["Restore the latest backup.", goTo("Show the backups", "#back-up button")],
    repair_network: (name) => [`Check the network of ${name}.`],
    repair_disk: (name) => [`Check the disk of ${name}.`],
    free_space: (name) => [`Enlarge the disk of ${name || "each machine"}.`],
    correct_clock: (name) => [`Correct the clock of ${name || "each machine"}.`],
    reset_clock: () => ["Correct the clocks first.", button("Reset the time", resetClock)],
    add_machine: () => ["Add a third machine.", button("Add a machine", invite)],
};

/**
 * The report cannot know what this product offers for these problems, whose action is "inspect".
 * @type {typeof ADVICE}
 */
const OWN_ADVICE = {
    store_full: () => ["Shorten the audit trail.", goTo("Choose a length", "#keep-events input")],
    backup_overdue: (name) => [`Check the disk of the backups at ${name}.`],
};

/** @param {Problem} problem @param {string} verdict */
function describe({ code, machine, text, needs_person, action, fallback }, verdict) {
    const support = [`Contact support, and quote “${code}”.`];
    const advice = (ADVICE[action] ?? OWN_ADVICE[code])?.(machine) ?? support;
    const instead = fallback === "none" ? [] : (ADVICE[fallback]?.(machine) ?? support);
    const mayPass = !needs_person && verdict !== "healthy" && advice.length > 0;
    const lost = machine ? `${machine} or its data is` : "the machines or their data are";
    return element(
        "li",
        element("div", text, mayPass ? " If this lasts: " : " ", ...advice),
        element("div", ...(instead.length ? [`Only if ${lost} lost for good: `, ...instead] : [])),
    );
}

/** The library does not know that the product refuses seats. @param {Health} health */
function headline({ verdict, summary, may_fail, wait_seconds }) {
    const seats =
        `Seats are refused for about ${wait_seconds} more seconds, because seats from before ` +
        "the set-up or the recovery may still be in use.";
    if (verdict !== "healthy") return [verdict, wait_seconds ? `${seats} ${summary}` : summary];
    if (wait_seconds === null) return ["degraded", "The licences cannot be read at the moment."];
    if (wait_seconds) return ["degraded", seats];
    const spare = ` The service survives the failure of ${may_fail} of its machines.`;
    return [verdict, may_fail ? summary + spare : summary];
}

/** @param {Health} health */
function showHealth(health) {
    const { verdict, problems, members, machine, audit_rows } = health;
    const [colour, summary] = headline(health);
    $("health").className = colour;
    setText("summary", summary);
    setText("machine", machine && `on ${machine}`);
    document.title = `Licence server ${$("machine").textContent}`;
    setText("audit-rows", audit_rows ? `The audit trail keeps ${audit_rows} events.` : "");

    const isNew = problems.some(({ action }) => action === "set_up");
    const hasStarted = $("running").hidden && !isNew;
    [$("set-up").hidden, $("running").hidden] = [!isNew, isNew];
    if (hasStarted) refreshAll();
    fill(
        "problems",
        (isNew ? problems.filter(({ action }) => action !== "set_up") : problems).map((problem) => [
            `${problem.code} ${problem.machine} ${problem.text}`,
            describe(problem, verdict),
        ]),
    );

    const names = Object.keys(members);
    // A new machine has used the token.
    if (names.some((name) => !machinesBeforeToken.includes(name))) forgetToken();
    fill(
        "machines",
        Object.entries(members).map(([name, { is_up, is_ready }]) => [
            name,
            row(
                name === machine ? `${name} (this machine)` : name,
                (is_ready && "working") || (is_up ? "not ready" : "down"),
                button("Remove", () => remove(name)),
            ),
        ]),
    );
}

/** Nothing that the machine has said before is known to be true now. @param {string} why */
function showNoHealth(why) {
    $("health").className = "unavailable";
    setText("summary", `${why} Open the page of another machine, or restart this one.`);
    fill("problems", []);
    fill("machines", [["unknown", row("Not available.", "", "")]]);
    // The action's result is still shown if it arrives.
    if (pending && why === SILENT) {
        setPending(undefined);
        notify(UNKNOWN);
    }
}

// ---- the tables ----

/** @type {Record<string, (answer: any) => void>} */
const VIEWS = {
    health: showHealth,
    /** @param {{ product: string, seats: number, used: number }[]} all */
    licences(all) {
        const erase = (/** @type {string} */ product) =>
            button("Delete", () => post("delete-licence", { product }, `Delete ${product}?`));
        fill(
            "licences",
            all.map(({ product, seats, used }) => [
                `licence ${product}`,
                row(product, `${used} of ${seats}`, erase(product)),
            ]),
        );
    },
    /** @param {Backup[]} all */
    backups(all) {
        /** @param {Backup} backup @param {Content[]} buttons @returns {[string, HTMLElement]} */
        const rowOf = (backup, ...buttons) => [
            JSON.stringify(backup),
            row(
                [
                    when(backup.time),
                    backup.is_before_upgrade ? " (before an upgrade)" : "",
                    backup.is_foreign ? element("b", " (of another installation)") : "",
                ],
                `${Math.ceil(backup.size / 1024)}\u00a0KiB`,
                [...buttons, button("Restore", () => restore(backup))],
            ),
        ];
        const bringBack = (/** @type {Backup} */ backup) =>
            button("Bring back deleted licences", () => undelete(backup));
        const none = row("There is no backup. Connect the disk of the backups.", "");
        fill("first-backups", all.length ? all.map((backup) => rowOf(backup)) : [["none", none]]);
        fill(
            "backups",
            all.map((backup) => rowOf(backup, bringBack(backup))),
        );
    },
    /** @param {string[]} times */
    "damaged-backups"(times) {
        for (const id of ["damaged-backups", "first-damaged-backups"])
            fill(
                id,
                times.map((time) => [time, row(when(time), "", "Damaged, and cannot be used")]),
            );
    },
    /** @param {Record<string, string>[]} all */
    events(all) {
        fill(
            "events",
            all
                .slice(0, 10)
                .map(({ number, time, product, action, holder }) => [
                    String(number),
                    row(when(time), product, action, holder),
                ]),
        );
    },
};

// Each view loads by itself, because the health and the backups are available during an outage.
const loading = new Set();

/** @param {string} name */
async function refresh(name) {
    if (loading.has(name)) return;
    loading.add(name);
    try {
        VIEWS[name](await ask(name));
    } catch (error) {
        if (name === "health") showNoHealth(/** @type {Error} */ (error).message);
        else if (name === "damaged-backups") fill(name, []);
        else fill(name, [["unknown", row("Not available.", "", "")]]);
    } finally {
        loading.delete(name);
    }
}

function refreshAll() {
    if ($("main").hidden) return;
    const withoutData = ["health", "backups", "damaged-backups"];
    for (const name of $("running").hidden ? withoutData : Object.keys(VIEWS)) refresh(name);
}

// ---- the forms ----

/** @param {boolean} isShown */
function showMain(isShown) {
    $("login").hidden = isShown;
    $("main").hidden = $("logout").hidden = !isShown;
    forgetToken();
}

/**
 * Any other form posts its fields to the route of its id.
 * @type {Record<string, (fields: Record<string, FormDataEntryValue>) => Promise<string>>}
 */
const FORMS = {
    async login({ password }) {
        sessionStorage.setItem("password", String(password)); // which ends with the tab
        await ask("login");
        showMain(true);
        return "";
    },
    create: () =>
        post(
            "create",
            {},
            "Start a new installation without licences? If you already have an installation, " +
                "join it instead, because two installations would both hand out its seats.",
        ),
    "first-join": (fields) => post("join", fields),
    "keep-events": ({ rows }) =>
        post("keep-events", { rows }, `Delete all events but the latest ${rows}, for good?`),
    invite,
    recover,
};

for (const form of document.forms)
    form.onsubmit = (event) => {
        event.preventDefault();
        const fields = Object.fromEntries(new FormData(form));
        run(async () => {
            const notice = await (FORMS[form.id]?.(fields) ?? post(form.id, fields));
            if (form.id !== "invite") form.reset();
            return notice;
        });
    };

$("logout").onsubmit = (event) => {
    event.preventDefault();
    sessionStorage.clear();
    location.reload();
};

showMain(sessionStorage.getItem("password") !== null);
refreshAll();
setInterval(refreshAll, POLL_MS);
