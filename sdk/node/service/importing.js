// SPDX-License-Identifier: MIT
/*
 * A module may open a service, and only afterwards define what its timers and tasks need. So work
 * waits until that import has finished.
 *
 * Node.js does not tell which modules it is evaluating. But a module that awaits open() is on the
 * asynchronous stack, and importing that module again resolves when its evaluation has ended.
 * CommonJS modules cannot wait, so they have finished long before the replica is ready.
 */
import { createRequire } from "node:module";
import { setTimeout } from "node:timers";
import { pathToFileURL } from "node:url";

const IMPORT_MS_MAX = 10000;
const FRAMES_MAX = 100;

/* The file of each frame of the stack, from the caller of the function `below` outwards. */
export function callingFiles(below) {
    const { prepareStackTrace, stackTraceLimit } = Error;
    try {
        const trace = {};
        Error.prepareStackTrace = (_, sites) => sites;
        Error.stackTraceLimit = FRAMES_MAX;
        Error.captureStackTrace(trace, below);
        return Array.from(trace.stack, (site) => site.getFileName());
    } catch {
        return []; // a program may have frozen Error
    } finally {
        Reflect.set(Error, "prepareStackTrace", prepareStackTrace);
        Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
    }
}

/* The main module is the program itself, and may run for as long as the process does. */
function mainUrl() {
    try {
        return pathToFileURL(createRequire("/").resolve(process.argv[1])).href;
    } catch {
        return undefined; // as in `node --eval`
    }
}

/* import(url) may resolve although the module is still being evaluated. A static import always
 * waits, so this function imports a wrapper that contains such an import. */
const importAgain = (url) =>
    import(`data:text/javascript,${encodeURIComponent(`import ${JSON.stringify(url)};`)}`);

/* Returns a function whose promise resolves when the modules that have called `below` are
 * imported, or 10 s after the first call of that function. */
export function watchImports(below) {
    const main = mainUrl();
    const urls = callingFiles(below).filter((file) => file?.startsWith("file:") && file !== main);
    let imported;
    return () =>
        (imported ??= new Promise((resolve) => {
            setTimeout(resolve, IMPORT_MS_MAX).unref();
            Promise.allSettled(Array.from(new Set(urls), importAgain)).then(resolve);
        }));
}
