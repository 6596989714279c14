// SPDX-License-Identifier: MIT
// The rules of `make lint` for JavaScript and TypeScript.
import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";
import typescript from "typescript-eslint";

const PAGE = "src/tools/http/page.js"; // runs in a browser

export default defineConfig(
    js.configs.recommended,
    { ignores: [PAGE], languageOptions: { globals: globals.nodeBuiltin } },
    { files: [PAGE], languageOptions: { globals: globals.browser } },
    { files: ["**/*.cjs"], languageOptions: { globals: globals.node } },
    { files: ["**/*.{ts,mts,cts}"], extends: [typescript.configs.recommended] },
);
