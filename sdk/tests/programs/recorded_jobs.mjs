// SPDX-License-Identifier: MIT
// The service of recorded_jobs.py, whose data is in tests/recorded.

import { existsSync } from "node:fs";
import * as zmqnet from "zmqnet";

const VERSION = Number(process.env.JOBS_VERSION);

function obey(name) {
    if (existsSync(`${name}.crashes`)) process.kill(process.pid, "SIGKILL");
    if (existsSync(`${name}.fails`)) throw new Error("out of order");
    if (existsSync(`${name}.hangs`)) return new Promise(() => {});
}
const count = (runs, name) => runs.set(name, (runs.get(name) ?? 0) + 1);
async function run({ name }, task) {
    await obey(name);
    await task.service.ring({ name });
}

const service = await zmqnet.open(
    zmqnet.service({
        name: "Jobs",
        state() {
            const jobs = zmqnet.table();
            return {
                lastId: 0,
                jobs,
                runs: zmqnet.table(),
                byTitle: zmqnet.index(jobs, ["title"], { unique: true }),
                byUrgency: zmqnet.index(jobs, ["-priority", "deadline"]),
            };
        },
        migrations: {
            ...(VERSION >= 2 && {
                2(data) {
                    data.table("jobs").update((job) => ({ ...job, price: 2n * job.price }));
                },
            }),
            ...(VERSION >= 3 && {
                3(data) {
                    data.table("jobs").update((job) => ({
                        ...job,
                        title: job.title.toUpperCase(),
                    }));
                    data.work("ring").update(({ name }) => ({ name: name.toUpperCase() }));
                },
            }),
        },
        since: VERSION >= 3 ? { submit: 3 } : {},
        commands: {
            submit({ title, priority, year = 2030 }) {
                if (priority < 0) throw new zmqnet.Refused(403, `refused after job ${this.lastId}`);
                this.jobs.set(++this.lastId, {
                    title,
                    priority,
                    deadline: new Date(`${year}-01-01`),
                    price: VERSION === 1 ? 2n ** 69n : 2n ** 70n,
                    token: Buffer.of(0, 255),
                    tags: new Set(["a", "b"]),
                });
                return this.lastId;
            },
            remove({ id }) {
                this.jobs.delete(id);
            },
            schedule({ name, delay_s = 0, at }) {
                zmqnet.setTimer(at ? null : name, at ? new Date(at) : 1000 * delay_s, "ring", {
                    name,
                });
            },
            cancel({ name }) {
                return zmqnet.cancelTimer(name);
            },
            enqueue({ task, name }) {
                zmqnet.enqueue(task, { name });
            },
            ring({ name }) {
                obey(name);
                count(this.runs, name);
            },
            daily() {
                count(this.runs, "daily");
            },
        },
        periodic: { daily: 24 * 3600000 },
        tasks: {
            once: { timeout: 600000, attempts: 1, run },
            often: { timeout: 600000, attempts: 20, run },
        },
        queries: {
            describe({ id }) {
                const { title, deadline, price, token, tags } = this.jobs.get(id);
                return `${title} ${deadline.getUTCFullYear()} ${price + 1n} ${token.toString("hex")} ${[...tags]}`;
            },
            indexed() {
                return [this.byTitle, this.byUrgency].map((index) => [...index.all().keys()]);
            },
            finished() {
                return Object.fromEntries(this.runs);
            },
        },
    }),
    { timeout: 60000 },
);
const running = setInterval(() => {}, 60000);
process.on("SIGTERM", () => service.close().then(() => clearInterval(running)));
console.log("ready");
